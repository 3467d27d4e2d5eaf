#include "cp/state/pages/paged_keys.h"

#include <algorithm>
#include <map>
#include <utility>

#include "core/util/check.h"
#include "core/util/concat.h"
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
  page_bytes_ = bytes;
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
  read_ = {};
}

// No name of a head begins another.
PagedKeys::Slot* PagedKeys::find_open(ByteView name) const {
  if (edited_ && name.starts_with(edited_->name())) return &edited_;
  for (Slot& slot : read_) {
    if (slot && name.starts_with(slot->name())) return &slot;
  }
  return nullptr;
}

// A key that a walk shares must keep its pages.
PagedKeys::Slot& PagedKeys::slot_of(ByteView name) const {
  if (Slot* slot = find_open(name)) {
    if (slot->use_count() == 1) (*slot)->release_pages();
    return *slot;
  }
  const ByteView head = head_name_in(name);
  CAPSTAN_ASSERT(!head.empty());
  Slot& slot = read_.at(next_read_++ % read_.size());
  if (slot.use_count() != 1) slot = std::make_shared<PagedKey>(table_, page_bytes_);
  bool is_stored = false;
  table_.show(Space::kNow, head, [&](ByteView row) {
    slot->load(head, row);
    table_.add_work(0 - row.size());  // see PageTree::read()
    is_stored = true;
  });
  if (!is_stored) slot->load(head, {});
  return slot;
}

// The heads are copied first, so that the visitor can be suspended and can open other keys.
bool PagedKeys::each_key(ByteView from, ByteView to, const KeyVisitor& visit) const {
  constexpr std::size_t kHeadsMax = 64, kHeadBytesMax = 64 << 10;
  const ByteView head = head_name_in(from);
  if (!head.empty() && to.starts_with(head)) return !holds(head) || visit(*share(head));
  std::string next(std::max(head.empty() ? from : head, kFirstPagedName));
  if (to.empty() || (!boundary_.empty() && boundary_ < to)) to = boundary_;
  PagedKey passing(table_, page_bytes_);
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
      const Slot* known = find_open(name);
      const Slot shared = known != nullptr ? *known : nullptr;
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
  Slot& slot = slot_of(name);
  if (&slot != &edited_ || edited_->unsaved_bytes() > kUnsavedBytesMax) save();
  edited_.swap(slot);
  CAPSTAN_ASSERT(edited_.use_count() == 1);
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
