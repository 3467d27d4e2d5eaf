#include "tests/laws/key_node.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "ap/wire/packed.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_elements.h"

namespace capstan::laws {
namespace {

constexpr std::size_t kSmallPageBytes = 60;

struct RowPlace {
  std::string key, element;
};

// An element is its type and its name in the collection.
RowPlace place_of(const std::string& row) {
  if (!is_element(row) || is_expiry(row)) return {row, ""};
  return {collection_of(row).key, row.substr(collection_prefix(row).size() - 1)};
}

std::string row_at(const std::string& key, ByteView element) {
  if (element.empty()) return key;
  return collection_name(key, static_cast<DataType>(element.front())).append(element.substr(1));
}

std::string row_text(const std::string& row, const CellContents& contents) {
  if (!contents.sum) return contents.value.value_or("");
  return data::counter_text(contents.value.value_or("0"), *contents.sum, contents.kind,
                            is_element(row) && has_order(row));
}

}  // namespace

KeyNode::OpenKey::OpenKey(Table& table, const std::string& key)
    : stored(table, Space::kCell, key, kSmallPageBytes) {}

KeyNode::OpenKey& KeyNode::open(const std::string& key) {
  names_.insert(key);
  return open_.try_emplace(key, keys_, key).first->second;
}

KeyCommand& KeyNode::command_for(const std::string& key) {
  auto& [stored, command] = open(key);
  if (command) return *command;
  stored.rules().settle(dot(1), clock);
  return command.emplace(stored.rules(), LwwTag{stamp_, dot(2)});
}

void KeyNode::save() {
  bool wrote = false;
  for (auto& [name, key] : open_) {
    wrote = wrote || !vector_.covers(key.stored.head().seen());
    key.stored.save();
  }
  open_.clear();
  if (wrote) vector_.raise(actor_, dot(2).sequence);
}

void KeyNode::derive_rows() {
  std::map<std::string, CellContents> now;
  deadlines_.clear();
  for (const std::string& key : names_) {
    const ap::StoredKey& stored = open(key).stored;
    const KeyView view = stored.view(clock);
    if (view.exists() && view.deadline() != KeyTtl::kNoDeadline) deadlines_[key] = view.deadline();
    for (const auto& [element, cell] : whole_key(stored.head(), stored.cells()).cells) {
      if (view.read(element).exists()) now[row_at(key, element)] = view.read(element);
    }
  }
  const auto change = [&](const std::string& row, const std::optional<std::string>& text) {
    if (is_element(row)) element_changed(rows_, row, get(row), text);
    text ? rows_.put(Space::kNow, row, *text) : rows_.erase(Space::kNow, row);
  };
  for (const auto& [row, contents] : contents_) {
    if (!now.contains(row)) change(row, std::nullopt);
  }
  for (const auto& [row, contents] : now) change(row, row_text(row, contents));
  contents_ = std::move(now);
}

Reply KeyNode::run(const TxnRequest& txn) {
  TxnResult result;
  for (const RequestOp& op : txn.success) {
    stamp_.value = std::max(stamp_.value + 2, static_cast<std::uint64_t>(clock.now) << 16);
    derive_rows();
    result.responses.push_back(run(op));
    save();
  }
  Reply reply;
  reply.body = std::move(result);
  return reply;
}

ResponseOp KeyNode::run(const RequestOp& op) {
  if (const auto* data = std::get_if<DataRequest>(&op.op)) return {run_data(*this, *data), {}};
  if (const auto* write = std::get_if<PutRequest>(&op.op)) {
    clear(write->key);
    put(write->key, write->value);
    return {PutResult(), {}};
  }
  const std::string& key = std::get<RangeRequest>(op.op).range.key;
  RangeResult found;
  if (auto value = get(key)) {
    found.kvs.emplace_back().value = *std::move(value);
  } else if (data::has_collection(*this, key)) {
    found.holds_collection = CollectionKind::kOther;
  }
  return {std::move(found), {}};
}

void KeyNode::pull(KeyNode& sender) {
  for (const std::string& key : sender.names_) {
    const ap::StoredKey& theirs = sender.open(key).stored;
    if (vector_.covers(theirs.head().seen())) continue;
    const auto receive = [&](const capstan::KeyState& state) {
      const capstan::KeyState sent = ap::unpack_key(ap::pack_key(state)).value();
      return open(key).stored.rules().receive({sent, sender.vector_, vector_}, dot(1), clock);
    };
    auto receipt = receive(key_delta(theirs.head(), theirs.cells(), vector_));
    if (!receipt) receipt = receive(whole_key(theirs.head(), theirs.cells()));
    for (const KeyLoss& loss : receipt.value_or(ReplicatedKey::Receipt()).losses) {
      losses.insert(loss.dot);
    }
  }
  sender.save();
  vector_.join(sender.vector_);
  stamp_ = std::max(stamp_, sender.stamp_);
  save();
}

void KeyNode::expire_and_free() {
  for (const std::string& key : names_) {
    ReplicatedKey::Sweep all;
    open(key).stored.rules().settle(dot(1), clock);
    open(key).stored.rules().free_values(all);
  }
  save();
}

std::map<std::string, Hash128> KeyNode::digests() {
  std::map<std::string, Hash128> all;
  for (const std::string& key : names_) all[key] = open(key).stored.digest();
  save();
  return all;
}

std::optional<std::string> KeyNode::get(const std::string& name) const {
  return rows_.get(Space::kNow, name);
}

bool KeyNode::is_integer_counter(const std::string& name) const {
  const auto at = contents_.find(name);
  return at != contents_.end() && at->second.sum && at->second.kind == CounterKind::kInteger;
}

std::optional<std::int64_t> KeyNode::moment(const std::string& key) const {
  const auto at = deadlines_.find(key);
  return at == deadlines_.end() ? std::nullopt : std::optional(at->second);
}

void KeyNode::scan(const std::string& from, const std::string& to, const Visitor& visit) const {
  rows_.scan(Space::kNow, from, to, visit);
}

void KeyNode::names(const std::string& from, const std::string& to,
                    const NameVisitor& visit) const {
  scan(from, to, [&](ByteView name, ByteView /*value*/) { return visit(name); });
}

void KeyNode::put(const std::string& name, std::string value) {
  const auto [key, element] = place_of(name);
  command_for(key).put(element, std::move(value));
  derive_rows();
}

void KeyNode::add(const std::string& name, std::int64_t by) {
  const auto [key, element] = place_of(name);
  command_for(key).add(element, by);
  derive_rows();
}

void KeyNode::add_up_to(const std::string& name, const std::string& sum, CounterKind kind) {
  const CellContents old = contents_.contains(name) ? contents_.at(name) : CellContents();
  const auto base = data::exact_value(old.value.value_or("0"), kind);
  const auto target =
      kind == CounterKind::kScore ? data::exact_value(sum, kind) : Amount::parse(sum);
  if (!base || !target) return put(name, sum);
  const auto [key, element] = place_of(name);
  command_for(key).add(element, *target - *base - old.sum.value_or(0), kind);
  derive_rows();
}

void KeyNode::set_moment(const std::string& key, std::int64_t moment) {
  if (is_element(key)) return keep(expiry_name(key));
  command_for(key).renew(moment >= kNever ? KeyTtl::kNoDeadline : moment);
  derive_rows();
}

void KeyNode::erase(const std::string& name) {
  const auto [key, element] = place_of(name);
  command_for(key).remove(element);
  derive_rows();
}

// The commands never see an expired key.
void KeyNode::end(const std::string& /*name*/) { CAPSTAN_ASSERT(false); }

void KeyNode::clear(const std::string& key) {
  command_for(key).clear();
  derive_rows();
}

std::string KeyNode::unique_name() const {
  std::string name;
  ap::put_dot(name, dot(2));
  return name;
}

sequence::Author KeyNode::next_author() const {
  sequence::Author author{{}, ++inserts_};
  ap::put_actor(author.writer, actor_);
  return author;
}

std::string KeyNode::member() const {
  std::string name;
  put_u64_be(name, actor_.node.value);
  return name;
}

}  // namespace capstan::laws
