#include "cp/state/pages/paged_keys.h"

#include <algorithm>
#include <map>
#include <utility>

#include "core/util/check.h"
#include "core/util/concat.h"
#include "core/util/hash.h"
#include "cp/raft/mutants.h"
#include "datatypes/element.h"

namespace capstan::cp {
namespace {

constexpr ByteView kBoundaryRow = "cp/pages", kBoundaryFormat = "\1";
// In Space::kTally, this row counts the keys in pages that have a generation.
constexpr ByteView kPagedGenerations = "r";

void count_paged_generation(Table& table, bool exists) {
  const std::optional<std::string>& stored = table.total(kPagedGenerations[0]);
  const std::uint64_t before = stored ? Reader(*stored).varint() : 0;
  if (!exists && before == 1) return table.erase(Space::kTally, kPagedGenerations);
  std::string row;
  put_varint(row, exists ? before + 1 : before - 1);
  table.put(Space::kTally, kPagedGenerations, row);
}

}  // namespace

void PagedKeys::set_page_bytes(std::size_t bytes) {
  save();
  close_all();
  store_.page_bytes = bytes;
}

void PagedKeys::load() {
  close_all();
  const std::optional<std::string> row = table_.get(Space::kMeta, kBoundaryRow);
  CAPSTAN_ASSERT(!row || row->starts_with(kBoundaryFormat));
  is_started_ = row.has_value();
  boundary_ = row ? row->substr(kBoundaryFormat.size()) : std::string();
}

void PagedKeys::set_boundary(std::optional<ByteView> boundary) {
  CAPSTAN_ASSERT(!is_complete() &&
                 (!boundary || *boundary >= std::max(kFirstPagedName, this->boundary())));
  is_started_ = true;
  boundary_ = boundary.value_or("");
  table_.put(Space::kMeta, kBoundaryRow, concat(kBoundaryFormat, boundary_));
}

bool PagedKeys::may_have_generations() const {
  return table_.total(kPagedGenerations[0]).has_value();
}

void PagedKeys::close_all() {
  edited_.reset();
  release_memory();
}

void PagedKeys::roll_back_table() {
  if (!Mutants::on(Mutant::kRollbackKeepsPages)) close_all();
  is_rolling_back_ = true;
  table_.roll_back();
  is_rolling_back_ = false;
}

// A walk keeps its own key, with its pages.
void PagedKeys::release_memory() const {
  small_ = spare_ = nullptr;
  large_.clear();
  last_ = &small_;
  if (edited_ && !edited_->is_changed()) edited_.reset();
  if (edited_.use_count() == 1) edited_->release_pages();
  store_.loaded_bytes = 0;
}

PagedKeys::Slot& PagedKeys::find_or_load(ByteView name) const {
  for (Slot* slot : {&edited_, &small_}) {
    if (*slot && name.starts_with((*slot)->name())) return *slot;
  }
  const ByteView head = head_name_in(name);
  CAPSTAN_ASSERT(!head.empty());
  const std::size_t place = xxh3(head) % kLargeKeys;
  if (!large_.empty() && large_[place] && large_[place]->name() == head) return large_[place];
  if (small_.use_count() != 1) small_.swap(spare_);
  if (small_.use_count() != 1) small_ = std::make_shared<PagedKey>(store_);
  std::size_t bytes = 0;
  table_.show(Space::kNow, head, [&](ByteView row) {
    small_->load(head, row);
    bytes = row.size();
  });
  table_.add_work(0 - bytes);  // see PageTree::read()
  if (bytes == 0) small_->load(head, {});
  if (!small_->has_pages()) return small_;
  large_.resize(kLargeKeys);
  large_[place].swap(small_);
  spare_ = std::move(small_);
  store_.loaded_bytes += 3 * (head.size() + bytes);  // with its buffers
  return large_[place];
}

// The heads are copied first, so that the visitor can be suspended and can open other keys.
bool PagedKeys::each_key(ByteView from, ByteView to, const KeyVisitor& visit) const {
  constexpr std::size_t kHeadsMax = 64, kHeadBytesMax = 64 << 10;
  const ByteView head = head_name_in(from);
  if (!head.empty() && to.starts_with(head)) return !holds(head) || visit(*share(head));
  std::string next(std::max(head.empty() ? from : head, kFirstPagedName));
  if (to.empty() || (!boundary_.empty() && boundary_ < to)) to = boundary_;
  PagedKey passing(store_);
  for (std::size_t wanted = 1; is_started_ && (to.empty() || next < to);) {
    std::map<std::string, std::string, std::less<>> heads;
    std::string end(to);
    std::size_t bytes = 0;
    table_.scan(Space::kNow, next, to, [&](ByteView name, ByteView row) {
      table_.add_work(0 - row.size());
      const bool has_room = heads.size() < wanted && bytes < kHeadBytesMax;
      has_room ? void(heads.emplace(name, row)) : void(end = name);
      bytes += name.size() + row.size();
      return has_room;
    });
    if (edited_ && edited_->name() >= next && (end.empty() || edited_->name() < end)) {
      heads.emplace(edited_->name(), "");
    }
    for (const auto& [name, row] : heads) {
      const Slot shared = edited_ && edited_->name() == name ? edited_ : nullptr;
      if (!shared) passing.load(name, row);
      if (!visit(shared ? *shared : passing)) return false;
    }
    if (end == to) break;
    next = std::move(end);
    wanted = std::min(4 * wanted, kHeadsMax);
  }
  return true;
}

PagedKey& PagedKeys::edit(ByteView name) {
  constexpr std::size_t kUnsavedBytesMax = 256 << 10;
  const Slot& slot = slot_of(name);
  if (slot != edited_ || edited_->unsaved_bytes() > kUnsavedBytesMax) save();
  if (slot != edited_) edited_ = slot;
  return *edited_;
}

PagedKey::Replaced PagedKeys::set(ByteView name, const NowRow* row, Revision revision) {
  CAPSTAN_ASSERT(holds(name));
  const PagedKey::Replaced replaced = edit(name).set(name, row, revision);
  const bool exists = row != nullptr;
  if (replaced.existed != exists && name.size() == edited_->name().size() + 1 &&
      name.back() == static_cast<char>(DataType::kGeneration)) {
    count_paged_generation(table_, exists);
  }
  return replaced;
}

void PagedKeys::set_revision(ByteView collection, Revision revision) {
  edit(collection).set_revision(collection, revision);
}

}  // namespace capstan::cp
