#include "datatypes/data_budget.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "datatypes/batch_read.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan {
namespace {

// Results omit the collection's key, so a key of ordinary length is not counted for each element.
constexpr std::size_t kFreePrefixBytes = 64;

// One lookup answers the calls of table() for all types of a key (datatypes/legacy/type_index.h).
constexpr std::size_t kTableAccessCost = 16;

// Never leaves this file's functions.
struct OverBudget : std::exception {};

class MeteredStore final : public DataStore {
 public:
  MeteredStore(DataStore& store, RequestBudget& budget) : store_(store), budget_(budget) {}

  const RequestBudget& budget() const { return budget_; }

  DataContext& context() override { return store_.context(); }
  const DataContext& context() const override { return store_.context(); }

  std::optional<std::string> get(const std::string& name) const override {
    std::optional<std::string> value = store_.get(name);
    const std::size_t size = value ? value->size() : 0;
    require(budget_.read(lookup_cost(name.size(), value.has_value()) + size) && budget_.hold(size));
    return value;
  }
  bool has(const std::string& name) const override {
    const bool found = store_.has(name);
    charge_work(lookup_cost(name.size(), found));
    return found;
  }
  bool lacks_generation(const std::string& key) const override {
    static const std::size_t frame_bytes = generation_name("").size();
    // A zero byte is escaped in the name of the row.
    if (key.contains('\0') || !store_.lacks_generation(key)) return false;
    charge_work(lookup_cost(frame_bytes + key.size(), false));
    return true;
  }
  std::optional<std::int64_t> moment(const std::string& key) const override {
    const std::optional<std::int64_t> found = store_.moment(key);
    charge_work(lookup_cost(key.size(), found.has_value()));
    return found;
  }
  const Table& table() const override {
    charge_work(budget_.limits().version_4 ? kTableAccessCost : kLookupCost);
    return store_.table();
  }

  void scan(const std::string& from, const std::string& to, const Visitor& visit) const override {
    const std::size_t prefix = begin_scan(from, to);
    store_.scan(from, to, [&](ByteView name, ByteView value) {
      return budget_.read(kLookupCost) && charge_element(name.size() + value.size(), prefix) &&
             visit(name, value);
    });
    end_scan();
  }
  void names(const std::string& from, const std::string& to,
             const NameVisitor& visit) const override {
    const std::size_t prefix = begin_scan(from, to);
    store_.names(from, to,
                 [&](ByteView name) { return charge_element(name.size(), prefix) && visit(name); });
    end_scan();
  }
  void scan_index(Space space, ByteView from, ByteView to, bool backwards,
                  const Visitor& visit) const override {
    begin_scan(from, to, space);
    store_.scan_index(space, from, to, backwards, [&](ByteView name, ByteView value) {
      return budget_.read(kElementCost + name.size()) && visit(name, value);
    });
    end_scan();
  }

  void put(const std::string& name, std::string value) override {
    charge_put(name, value.size());
    store_.put(name, std::move(value));
  }
  void add(const std::string& name, std::int64_t by) override {
    charge_put(name, sizeof by);
    store_.add(name, by);
  }
  bool is_integer_counter(const std::string& name) const override {
    return store_.is_integer_counter(name);
  }
  void add_up_to(const std::string& name, const std::string& sum, CounterKind kind) override {
    charge_put(name, sum.size());
    store_.add_up_to(name, sum, kind);
  }
  void keep(const std::string& name) override {
    charge_put(name, 0);
    store_.keep(name);
  }
  void set_moment(const std::string& key, std::int64_t moment) override {
    charge_expiry(key, sizeof moment);
    store_.set_moment(key, moment);
  }
  void erase(const std::string& name) override {
    require(budget_.write(name.size()));
    store_.erase(name);
  }
  void drop(const std::string& name) override {
    require(budget_.write(name.size()));
    store_.drop(name);
  }
  void end(const std::string& name) override {
    require(budget_.write(name.size()));
    store_.end(name);
  }

  void reclaim(const std::string& name) override {
    require(budget_.write(name.size()));
    store_.reclaim(name);
  }
  void remove_later(const std::string& key) override {
    charge_expiry(key, 0);
    store_.remove_later(key);
  }
  void clear(const std::string& key) override {
    require(budget_.write(key.size()));
    store_.clear(key);
  }
  void evict(const std::string& key) override {
    require(budget_.write(key.size()));
    store_.evict(key);
  }

  void charge_work(std::size_t bytes) const override { require(budget_.read(bytes)); }
  void charge_memory(std::size_t bytes) const override { require(budget_.hold(bytes)); }
  const DataStore& unmetered() const override { return store_.unmetered(); }
  void transiently(const std::function<void()>& read) const override {
    const std::uint64_t held = budget_.held();
    read();
    budget_.release_to(held);
  }
  bool chunks_by_size() const override { return budget_.limited() || store_.chunks_by_size(); }

 private:
  // The engines are compiled without exceptions. A visitor therefore finishes its row, the scan
  // stops at the next one, and end_scan() throws.
  void require(bool within) const {
    if (!within && open_scans_ == 0) throw OverBudget();
  }
  // Returns how many bytes of each name are not held.
  std::size_t begin_scan(ByteView from, ByteView to, std::optional<Space> index = {}) const {
    if (const BatchRead* read = context().batch_read) read->before_scan(*this, index);
    charge_work(2 * kLookupCost + from.size());
    ++open_scans_;
    const ByteView head = from.substr(0, kFreePrefixBytes);
    return static_cast<std::size_t>(std::ranges::mismatch(head, to).in1 - head.begin());
  }
  void end_scan() const {
    --open_scans_;
    require(!budget_.exceeded());
  }
  bool charge_element(std::size_t bytes, std::size_t prefix) const {
    return budget_.read(kElementCost + bytes) && budget_.hold(kElementCost + bytes - prefix);
  }
  // A command looks for several absent rows of each key. An ordinary name adds little to that work.
  std::size_t lookup_cost(std::size_t name_bytes, bool found) const {
    if (found || !budget_.limits().version_4) return kLookupCost + name_bytes;
    return kElementCost + name_bytes - std::min(name_bytes, kFreePrefixBytes);
  }
  void charge_put(ByteView name, std::size_t value) {
    require(budget_.check_row(name, value) && budget_.write(name.size() + value));
  }
  // The name is built only if it is too long.
  void charge_expiry(const std::string& key, std::size_t value) {
    const std::size_t name = expiry_set().size() + key.size();
    name > kKeyBytesMax ? charge_put(expiry_name(key), value)
                        : require(budget_.write(name + value));
  }

  DataStore& store_;
  RequestBudget& budget_;
  mutable int open_scans_ = 0;
};

template <class Command>
DataResult run_metered(RequestBudget& budget, DataStore& store, const Command& command) {
  const std::uint64_t held = budget.held();
  MeteredStore metered(store, budget);
  try {
    DataResult result = command(metered);
    budget.release_to(held);
    return result;
  } catch (const OverBudget&) {
    return {};
  }
}

}  // namespace

std::uint64_t written_by_request(const DataStore& store) {
  const auto* metered = dynamic_cast<const MeteredStore*>(&store);
  return metered != nullptr ? metered->budget().written() : 0;
}

void run_within(RequestBudget& budget, DataStore& store,
                const std::function<void(DataStore&)>& command) {
  run_metered(budget, store, [&](DataStore& metered) {
    command(metered);
    return DataResult();
  });
}

DataResult run_data(RequestBudget& budget, DataStore& store, const DataRequest& request) {
  return run_metered(budget, store, [&](DataStore& metered) { return run_data(metered, request); });
}

}  // namespace capstan
