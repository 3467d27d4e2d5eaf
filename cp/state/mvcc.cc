#include "cp/state/mvcc.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/concat.h"
#include "core/util/hash.h"
#include "core/util/sliced_containers.h"
#include "core/util/sliced_task.h"
#include "cp/raft/mutants.h"
#include "cp/state/element_conversion.h"
#include "cp/state/key_counts.h"
#include "cp/state/keyspace_usage.h"
#include "cp/state/lease.h"
#include "cp/state/live_rows.h"
#include "cp/state/pages/collections.h"
#include "datatypes/data_size.h"
#include "datatypes/databases.h"
#include "datatypes/element.h"

namespace capstan::cp {
namespace {

constexpr ByteView kLayoutKey = "cp/layout";
constexpr std::uint8_t kLayoutFormat = 1;

Tip parse_gone(ByteView bytes) {
  Reader in(bytes);
  const Tip tip = read_tip(in);
  CAPSTAN_ASSERT(in.ok());
  return tip;
}

// Of Space::kLeaseKey.
std::string lease_key_key(std::int64_t lease, ByteView key) {
  std::string out = lease_key(lease);
  out += key;
  return out;
}

// All but the value.
KeyValue key_value(ByteView key, const VersionHead& head, Place place) {
  KeyValue kv;
  kv.key = key;
  kv.create_revision = {head.create};
  kv.mod_revision = {place.revision};
  kv.version = head.version;
  kv.lease = head.lease;
  return kv;
}

}  // namespace

Mvcc::Mvcc(Table& table)
    : table_(table),
      live_(std::make_unique<LiveRows>(table)),
      collections_(std::make_unique<Collections>(table, *live_)),
      counts_(std::make_unique<KeyCounts>(table)),
      usage_(std::make_unique<KeyspaceUsage>(*live_)),
      moments_(table) {}

Mvcc::~Mvcc() = default;

void Mvcc::upgrade() {
  if (upgraded_at_) return;
  upgraded_at_ = facts_.revision;
  base_digest_ = facts_.digest;
  save_layout();
  begin_conversion(table_);
}

// A store without collections needs no conversion.
void Mvcc::upgrade_to_pages() {
  upgrade();
  if (std::exchange(uses_pages_, true)) return;
  live_->pages().set_boundary(kFirstPagedName);
  if (capstan::collections(table_) == 0 && conversion_phase(table_) != ConversionPhase::kCopy) {
    collections_->move_rows_to_pages(1);
  }
}

void Mvcc::set_page_bytes(std::size_t bytes) { live_->pages().set_page_bytes(bytes); }

void Mvcc::save_layout() {
  std::string row;
  put_u8(row, kLayoutFormat);
  put_varint(row, upgraded_at_.value);
  put_u64(row, base_digest_);
  table_.put(Space::kMeta, kLayoutKey, row);
}

void Mvcc::load_layout() {
  counts_->clear();
  live_->pages().load();
  uses_pages_ = live_->pages().is_started();
  upgraded_at_ = {};
  const auto row = table_.get(Space::kMeta, kLayoutKey);
  if (!row) return;
  Reader in(*row);
  const std::uint8_t format = in.u8();
  upgraded_at_ = {in.varint()};
  base_digest_ = in.u64();
  CAPSTAN_ASSERT(in.done() && format == kLayoutFormat);
}

void Mvcc::begin(bool rewrites) {
  changes_ = subs_ = 0;
  digest_before_ = facts_.digest;
  if (rewrites) {
    before_.emplace();
  } else {
    before_.reset();
  }
}

Revision Mvcc::end() {
  live_->pages().save();
  if (before_) clear_in_slices(*before_);
  if (changes_ == 0) {
    facts_.digest = digest_before_;
  } else if (subs_ != changes_ && !upgraded_at_) {
    facts_.digest = *last_digest(revision());  // that of the last change that stayed
  }
  facts_.revision = revision();
  redis_history_.commit(facts_.revision);
  usage_->commit();
  changes_ = subs_ = 0;
  before_.reset();
  return facts_.revision;
}

void Mvcc::begin_undoable(bool rewrites) {
  begin(rewrites);
  keys_before_ = facts_.keys;
  removals_before_ = removals_;
  events_before_ = events_.size();
  table_.set_savepoint();
}

void Mvcc::commit() {
  table_.release_savepoint();
  end();
}

// changed_ and cut_links_ may keep additional keys, which does not affect any result.
void Mvcc::roll_back() {
  live_->pages().roll_back_table();
  counts_->roll_back(facts_.revision);
  if (before_) clear_in_slices(*before_);
  facts_.digest = digest_before_;
  facts_.keys = keys_before_;
  removals_ = removals_before_;
  redis_history_.roll_back();
  usage_->roll_back();
  changes_ = subs_ = 0;
  before_.reset();
  events_.truncate(events_before_);
  moments_.load();
}

std::string Mvcc::append(ByteView key, const Tip& tip, std::optional<VersionHead> head,
                         ByteView value, Writers writers) {
  const Place at{facts_.revision.value + 1, subs_++};
  ++changes_;
  if (!changed_.empty()) note(key);
  Step step = step_from(tip, at, writers);
  ChangeView change{step.prev, step.skip, key, head, value};
  if (writers == Writers::kRedis) {
    const bool has_kept_changes = tip.depth > 1 && tip.writers != Writers::kRedis &&
                                  !Mutants::on(Mutant::kOlderHistoryLeaks);
    change.frees = has_kept_changes ? Frees::kAllEarlier : Frees::kPrevious;
  }
  table_.put(Space::kHistory, history_key(at), encode_change(change, facts_.digest));
  return std::move(step.tip);
}

Writers Mvcc::writers_after(ByteView key, const Tip& tip, std::size_t value_bytes,
                            bool from_redis) {
  constexpr std::size_t kChangeBytes = 96;  // of a history row, with the overhead of the backend
  if (!uses_pages_) return Writers::kUnknown;
  const bool has_etcd_writes = tip.writers == Writers::kEtcd || tip.writers == Writers::kBoth;
  if (has_etcd_writes && !Mutants::on(Mutant::kEtcdHistoryFreed)) return tip.writers;
  if (!from_redis) return tip.writers == Writers::kRedis ? Writers::kBoth : Writers::kEtcd;
  if (tip.at) redis_history_.add(key, kChangeBytes + key.size() + value_bytes);
  return Writers::kRedis;
}

bool Mvcc::is_forgotten(const Tip& deleted) const {
  return deleted.at.revision <= facts_.compacted.value ||
         (deleted.writers == Writers::kRedis &&
          deleted.at.revision <= redis_history_.released().value);
}

void Mvcc::note(ByteView key) {
  std::erase_if(changed_, [](const auto& changed) { return changed.use_count() == 1; });
  for (const auto& changed : changed_) changed->names.emplace(key);
}

void Mvcc::lose_changes() {
  for (const auto& changed : std::exchange(changed_, {})) changed->lost = true;
}

void Mvcc::hang(ByteView key, std::int64_t from, std::int64_t to) {
  if (from == to) return;
  if (from != 0) table_.erase(Space::kLeaseKey, lease_key_key(from, key));
  if (to != 0) table_.put(Space::kLeaseKey, lease_key_key(to, key), {});
}

void Mvcc::count(ByteView key, int by) {
  if (is_element(key)) return;
  facts_.keys += static_cast<std::uint64_t>(by);
  if (in_database_area(key)) count_database_key(table_, key, by);
  counts_->changed(key, by, next(facts_.revision));
}

void Mvcc::remember(ByteView key) {
  auto now = table_.get(Space::kNow, key);
  auto gone = now ? std::nullopt : table_.get(Space::kGone, key);  // no key has both rows
  before_->emplace(key,
                   Before{{facts_.revision.value + 1, subs_}, std::move(now), std::move(gone)});
}

void Mvcc::take_back(ByteView key) {
  const auto at = before_->find(key);
  const Before was = std::move(at->second);
  before_->erase(at);
  const auto now = table_.get(Space::kNow, key);
  const auto lease_of = [](const std::optional<std::string>& row) {
    return row ? parse_now(*row).head.lease : 0;
  };
  hang(key, lease_of(now), lease_of(was.now));
  if (usage_->is_wanted()) {
    const auto size_of = [&](const std::optional<std::string>& bytes) {
      const NowRow row = bytes ? parse_now(*bytes) : NowRow();
      return usage_->size_of(key, bytes ? &row : nullptr);
    };
    usage_->changed(key, size_of(now), size_of(was.now));
  }
  if (was.now.has_value() != now.has_value()) count(key, was.now ? 1 : -1);
  const auto restore = [&](Space space, const std::optional<std::string>& row) {
    if (row) {
      table_.put(space, key, *row);
    } else {
      table_.erase(space, key);
    }
  };
  restore(Space::kNow, was.now);
  restore(Space::kGone, was.gone);
  table_.erase(Space::kHistory, history_key(was.change));
  --changes_;
}

PutResult Mvcc::put_again(PutView put) {
  PutResult result;
  if (put.prev_kv) result.prev = get(put.key);
  take_back(put.key);
  put.prev_kv = false;
  this->put(put);
  return result;
}

PutResult Mvcc::put(const PutView& put) {
  CAPSTAN_ASSERT(!upgraded_at_ || !is_element(put.key));
  if (before_ && before_->contains(put.key)) return put_again(put);
  const std::uint64_t revision = facts_.revision.value + 1;
  auto now = table_.get(Space::kNow, put.key);
  VersionHead head{revision, 1, put.lease};
  std::int64_t lease_before = 0;
  Tip tip;
  PutResult result;
  ByteView value = put.value;
  std::string kept;
  std::optional<std::string> gone;
  std::size_t old_bytes = 0;
  std::uint64_t old_size = 0;
  if (now) {
    const NowRow was = parse_now(*now);
    old_bytes = was.value_size.value_or(0);
    if (usage_->is_wanted()) old_size = usage_->size_of(put.key, &was);
    tip = was.tip;
    head.create = was.head.create;
    head.version = was.head.version + 1;
    lease_before = was.head.lease;
    if (put.ignore_lease) head.lease = was.head.lease;
    if (put.prev_kv || put.ignore_value) {
      KeyValue old = read({put.key, was.head, tip.at, std::nullopt});
      if (put.ignore_value) value = kept = old.value;
      if (put.prev_kv) result.prev = std::move(old);
    }
  } else {
    count(put.key, 1);
    if ((gone = table_.get(Space::kGone, put.key))) {
      tip = parse_gone(*gone);
      // What a compaction may remove is no link of anything new, whether it is gone here already or
      // not: members must go on alike.
      if (is_forgotten(tip)) {
        keep_cut_link(put.key, *gone);
        tip = {};
      }
      table_.erase(Space::kGone, put.key);
    }
  }
  std::string row;
  if (upgraded_at_) put_value_size(row, value.size());
  put_head(row, head);
  const Place change{revision, subs_};
  const Writers writers = writers_after(put.key, tip, old_bytes, put.from_redis);
  if (usage_->is_wanted() && !is_element(put.key)) {
    usage_->changed(put.key, old_size, row_size(put.key, value.size()), writers != Writers::kRedis);
  }
  row += append(put.key, tip, head, value, writers);
  if (before_) before_->emplace(put.key, Before{change, std::move(now), std::move(gone)});
  table_.put(Space::kNow, put.key, row);
  hang(put.key, lease_before, head.lease);
  return result;
}

std::optional<std::string> Mvcc::set_element(ByteView name, std::optional<ByteView> value,
                                             bool reads_old) {
  const std::optional<std::string> bytes = live_->find(name);
  if (!bytes && !value) return std::nullopt;
  const NowRow was = bytes ? parse_now(*bytes) : NowRow();
  std::optional<std::string> old;
  if (bytes) old = reads_old ? live_->value_of(name, was) : std::string();
  if (!upgraded_at_) {
    value ? void(put({name, *value})) : erase_row(name, was);
    return old;
  }
  if (value) {
    live_->put_element(name, bytes ? &was : nullptr, next(facts_.revision), *value);
  } else {
    live_->erase_element(name, was);
  }
  note_element(name, value, {was.head.create});
  return old;
}

bool Mvcc::set_paged_element(ByteView name, std::optional<ByteView> value, Revision watched) {
  constexpr std::size_t kPagedWriteWork = 8;  // it can read and write a page of each level
  SlicedTask::count_work(kPagedWriteWork + (name.size() + value.value_or("").size()) / 1024);
  const auto old = collections_->set_paged(name, value, next(facts_.revision), watched);
  if (old.existed || value) note_element(name, value, old.created);
  return old.existed;
}

// `created` is the revision of an element that is erased.
void Mvcc::note_element(ByteView name, std::optional<ByteView> value, Revision created) {
  ++changes_;
  if (!changed_.empty()) note(name);
  facts_.digest = xxh3(name, facts_.digest);
  if (value) {
    facts_.digest = xxh3(*value, ~facts_.digest);
    return;
  }
  // Before the upgrade, an earlier incarnation may have existed at the pinned revision.
  const Revision pinned = pinned_revision();
  if (pinned && created <= std::max(pinned, upgraded_at_)) mark_deleted(name);
}

bool Mvcc::may_have_existed(const std::string& name, Revision revision) const {
  const auto then = static_cast<std::int64_t>(revision.value);
  if (check_revision(then)) return true;
  if (upgraded_at_ && is_element(name)) {
    const Revision limit = std::max(revision, upgraded_at_);
    const auto gone = table_.get(Space::kGone, name);
    if (gone && parse_gone(*gone).at.revision > limit.value) return true;
    if (const auto now = live_->find(name)) {
      return revision < upgraded_at_ || parse_now(*now).head.create <= revision.value;
    }
  }
  return range({.range = {name, ""}, .revision = then, .count_only = true}).count > 0;
}

void Mvcc::erase_row(ByteView key, const NowRow& was, bool from_redis) {
  CAPSTAN_ASSERT(was.has_history);
  if (before_) {
    if (before_->contains(key)) {
      take_back(key);
      const auto row = table_.get(Space::kNow, key);
      if (row) erase_row(key, parse_now(*row), from_redis);
      return;
    }
    remember(key);
  }
  constexpr std::size_t kDeleteBytes = 128;  // its own row and its tombstone
  const Writers writers = writers_after(
      key, was.tip, was.value_size.value_or(0) + kDeleteBytes + 2 * key.size(), from_redis);
  if (usage_->is_wanted() && !is_element(key)) usage_->changed(key, usage_->size_of(key, &was), 0);
  table_.put(Space::kGone, key, append(key, was.tip, std::nullopt, {}, writers));
  table_.erase(Space::kNow, key);
  hang(key, was.head.lease, 0);
  count(key, -1);
}

void Mvcc::import_change(Place at, ByteView key, std::optional<VersionHead> head, ByteView value) {
  const auto now = table_.get(Space::kNow, key);
  const auto gone = now ? std::nullopt : table_.get(Space::kGone, key);
  NowRow was;
  if (now) was = parse_now(*now);
  if (gone) was.tip = parse_gone(*gone);
  const Step step = step_from(was.tip, at);
  table_.put(Space::kHistory, history_key(at),
             encode_change({step.prev, step.skip, key, head, value}, facts_.digest));
  if (head) {
    std::string row;
    put_head(row, *head);
    table_.put(Space::kNow, key, row + step.tip);
    if (gone) table_.erase(Space::kGone, key);
  } else {
    table_.put(Space::kGone, key, step.tip);
    if (now) table_.erase(Space::kNow, key);
  }
  hang(key, was.head.lease, head ? head->lease : 0);
  if (now.has_value() != head.has_value()) count(key, head ? 1 : -1);
  facts_.revision = {at.revision};
}

void Mvcc::mark_deleted(ByteView name, std::optional<ByteView> freed_key) {
  CAPSTAN_ASSERT(is_element(name));
  if (before_) {
    if (before_->contains(name)) return;
    remember(name);
  }
  constexpr std::size_t kMarkBytes = 128;
  const bool is_freed = freed_key && uses_pages_;
  if (is_freed) redis_history_.add(*freed_key, kMarkBytes + 2 * name.size());
  table_.put(Space::kGone, name,
             append(name, {}, std::nullopt, {}, is_freed ? Writers::kRedis : Writers::kUnknown));
}

Revision Mvcc::last_change(ByteView name) const {
  std::uint64_t revision = 0;
  if (const auto now = live_->find(name)) {
    revision = parse_now(*now).tip.at.revision;
  } else if (const auto gone = table_.get(Space::kGone, name)) {
    if (const Tip tip = parse_gone(*gone); !is_forgotten(tip)) revision = tip.at.revision;
  }
  return std::max(Revision{revision}, facts_.compacted);
}

DeleteRangeResult Mvcc::erase(const DeleteRangeRequest& request, bool from_redis) {
  const KeyBounds bounds(request.range);
  VectorBuilder<std::pair<std::string, std::string>> rows;
  if (bounds.single) {
    if (auto row = table_.get(Space::kNow, bounds.from)) {
      rows.push_back({bounds.from, *std::move(row)});
    }
  } else if (!bounds.empty()) {
    table_.scan(Space::kNow, bounds.from, bounds.to, [&](ByteView key, ByteView row) {
      rows.push_back({std::string(key), std::string(row)});
      return true;
    });
  }
  DeleteRangeResult result;
  result.deleted = static_cast<std::int64_t>(rows.size());
  if (request.prev_kv) result.prevs.reserve(rows.size());
  for (const auto& [key, bytes] : rows.take()) {
    const NowRow was = parse_now(bytes);
    if (request.prev_kv) result.prevs.push_back(read({key, was.head, was.tip.at, std::nullopt}));
    erase_row(key, was, from_redis);
  }
  return result;
}

void Mvcc::erase_keys_of(std::int64_t lease) {
  for (const std::string& key : keys_of(lease)) {
    const auto row = table_.get(Space::kNow, key);
    CAPSTAN_ASSERT(row.has_value());
    erase_row(key, parse_now(*row));
  }
}

void Mvcc::expect(std::span<ByteView> keys) const {
  if (keys.size() < 2) return;
  table_.expect(Space::kNow, keys);
  if (!moments_.any()) return;
  const ByteView prefix = expiry_set();
  std::string names;
  for (const ByteView key : keys) append_all(names, prefix, key);
  for (ByteView rest = names; ByteView & row : keys) {
    row = rest.substr(0, prefix.size() + row.size());
    rest.remove_prefix(row.size());
  }
  table_.expect(Space::kNow, keys);
}

std::optional<Refusal> Mvcc::check_revision(std::int64_t revision) const {
  if (revision <= 0) return std::nullopt;
  const auto wanted = static_cast<std::uint64_t>(revision);
  if (wanted > facts_.revision.value) {
    return Refusal{Reason::kFutureRevision, "revision " + std::to_string(revision) +
                                                " is in the future; the store is at " +
                                                std::to_string(facts_.revision.value)};
  }
  if (wanted < facts_.compacted.value) {
    return Refusal{Reason::kCompacted, "revision " + std::to_string(revision) +
                                           " has been compacted; history begins at " +
                                           std::to_string(facts_.compacted.value)};
  }
  return std::nullopt;
}

std::optional<Refusal> Mvcc::check_revision(const RangeRequest& request) const {
  if (request.revision <= 0) return std::nullopt;
  if (auto refusal = check_revision(request.revision)) return refusal;
  const auto wanted = static_cast<std::uint64_t>(request.revision);
  const Revision begins =
      redis_history_begins(KeyBounds(request.range), wanted, redis_history_.released());
  if (wanted >= begins.value) return std::nullopt;
  return Refusal{Reason::kCompacted,
                 "revision " + std::to_string(wanted) +
                     " has been compacted; Redis clients have written these keys, so their history "
                     "begins at " +
                     std::to_string(begins.value) + " (--redis-history-retention)"};
}

std::string Mvcc::change_bytes(Place place) const {
  std::optional<std::string> bytes = table_.get(Space::kHistory, history_key(place));
  CAPSTAN_ASSERT(bytes.has_value());  // tips and links name what was appended
  return *std::move(bytes);
}

std::optional<std::string> Mvcc::change_bytes_if_kept(Place place) const {
  std::optional<std::string> bytes = table_.get(Space::kHistory, history_key(place));
  CAPSTAN_ASSERT(bytes || place.revision < std::max(sweep_.target, redis_sweep_.target).value);
  return bytes;
}

std::string Mvcc::value_at(ByteView key, Place place) const {
  NowRow row;
  row.tip.at = place;
  return live_->value_of(key, row);
}

KeyValue Mvcc::read(const Version& version) const {
  KeyValue kv = key_value(version.key, version.head, version.place);
  kv.value = version.value            ? std::string(*version.value)
             : version.row != nullptr ? live_->value_of(version.key, *version.row)
                                      : value_at(version.key, version.place);
  return kv;
}

void Mvcc::changes(Revision from, Revision upto, const ChangeVisitor& visit) const {
  if (from > upto) return;
  table_.scan(Space::kHistory, history_key({from.value, 0}), history_key({upto.value + 1, 0}),
              [&](ByteView key, ByteView bytes) {
                return visit(read_history_key(key), decode_change(bytes));
              });
}

KeyValue Mvcc::key_value_of(Place place, const ChangeView& change) {
  KeyValue kv;
  if (!change.head) {
    kv.key = change.key;
    kv.mod_revision = {place.revision};
    return kv;
  }
  kv = key_value(change.key, *change.head, place);
  kv.value = change.value;
  return kv;
}

std::optional<KeyValue> Mvcc::before(Place place, const ChangeView& change) const {
  if (!change.prev || place.revision <= sweep_.target.value) return std::nullopt;
  if (change.frees != Frees::kNothing && place.revision <= redis_sweep_.target.value) return {};
  const std::optional<std::string> bytes = change_bytes_if_kept(change.prev);
  if (!bytes) return std::nullopt;  // a delete
  const ChangeView older = decode_change(*bytes);
  if (!older.head) return std::nullopt;
  return key_value_of(change.prev, older);
}

std::optional<std::uint64_t> Mvcc::digest_at(Revision revision) const {
  CAPSTAN_ASSERT(revision <= facts_.revision && revision >= facts_.compacted);
  if (!upgraded_at_ || revision < upgraded_at_) {
    return revision == facts_.revision ? facts_.digest : last_digest(revision);
  }
  std::optional<std::uint64_t> digest = base_digest_;
  const Revision base = std::max({upgraded_at_, facts_.compacted, redis_history_.released()});
  table_.scan_back(Space::kHistory, history_key({base.value + 1, 0}),
                   history_key({revision.value + 1, 0}), [&](ByteView, ByteView bytes) {
                     digest = decode_change(bytes).digest;
                     return false;
                   });
  return digest;
}

std::optional<std::uint64_t> Mvcc::last_digest(Revision revision) const {
  std::optional<std::uint64_t> digest = 0;  // before the first change
  table_.scan_back(Space::kHistory, {}, history_key({revision.value + 1, 0}),
                   [&](ByteView, ByteView bytes) {
                     digest = decode_change(bytes).digest;
                     return false;
                   });
  return digest;
}

std::optional<KeyValue> Mvcc::get(ByteView key) const {
  const auto bytes = live_->find(key);
  if (!bytes) return std::nullopt;
  const NowRow row = parse_now(*bytes);
  return read({key, row.head, row.tip.at, std::nullopt, &row});
}

std::optional<KeyValue> Mvcc::get_metadata(ByteView key) const {
  const auto bytes = live_->find(key);
  if (!bytes) return std::nullopt;
  const NowRow row = parse_now(*bytes);
  return key_value(key, row.head, row.tip.at);
}

std::vector<std::string> Mvcc::keys_of(std::int64_t lease, RequestBudget* budget) const {
  const std::string prefix = lease_key(lease);
  std::vector<std::string> keys;
  table_.scan(Space::kLeaseKey, prefix, {}, [&](ByteView key, ByteView) {
    if (!key.starts_with(prefix)) return false;
    keys.emplace_back(key.substr(prefix.size()));
    return budget == nullptr || budget->hold(kElementCost + keys.back().size());
  });
  return keys;
}

void Mvcc::each(const KeyBounds& bounds, Values values,
                const std::function<bool(const KeyValue&)>& visit) const {
  each_now(bounds, [&](const Version& version) {
    return visit(values == Values::kRead ? read(version)
                                         : key_value(version.key, version.head, version.place));
  });
}

void Mvcc::each_now(const KeyBounds& bounds, const VersionVisitor& visit) const {
  const auto show = [&](ByteView key, const NowRow& row) {
    return visit({key, row.head, row.tip.at, std::nullopt, &row});
  };
  if (bounds.single) {
    if (const auto bytes = live_->find(bounds.from)) show(bounds.from, parse_now(*bytes));
  } else if (!bounds.empty()) {
    live_->each(bounds.from, bounds.to, show);
  }
}

void Mvcc::keep_cut_links(bool on) {
  keeps_cut_links_ = on;
  if (on) return;
  cut_links_.clear();
  cut_links_count_ = 0;
  cut_links_lost_ = false;
}

void Mvcc::keep_cut_link(ByteView key, std::string tip) {
  if (!keeps_cut_links_ || cut_links_lost_) return;
  if (++cut_links_count_ > kCutLinksMax) {
    cut_links_.clear();
    cut_links_lost_ = true;
    return;
  }
  cut_links_[std::string(key)].push_back(std::move(tip));
}

bool Mvcc::show_at(ByteView key, const Tip& tip, Revision at, const VersionVisitor& visit) const {
  const auto links = [this](Place above) {
    const std::string bytes = change_bytes(above);
    const ChangeView change = decode_change(bytes);
    return std::pair(change.prev, change.skip);
  };
  Place place = place_at(tip, at.value, links);
  if (const auto cut = cut_links_.find(key); !place && cut != cut_links_.end()) {
    for (const std::string& bytes : cut->second | std::views::reverse) {
      const Tip before = parse_gone(bytes);
      if (before.at.revision <= at.value) return true;  // a delete
      if ((place = place_at(before, at.value, links))) break;
    }
  }
  if (!place) return true;
  const std::optional<std::string> bytes = change_bytes_if_kept(place);
  if (!bytes) return true;  // it was a delete: a key's newest put at or below a compaction stays
  const ChangeView change = decode_change(*bytes);
  return !change.head || visit({key, *change.head, place, change.value});
}

// Keys that are there now and keys that are gone, side by side in key order. Most have not changed
// since `at`: their rows say all.
std::optional<std::string> Mvcc::each_at(const KeyBounds& bounds, Revision at, std::size_t keys_max,
                                         const VersionVisitor& visit) const {
  const auto show_now = [&](ByteView key, ByteView bytes) {
    const NowRow row = parse_now(bytes);
    if (row.tip.at.revision > at.value) return show_at(key, row.tip, at, visit);
    return visit({key, row.head, row.tip.at, std::nullopt, &row});
  };
  const auto show_gone = [&](ByteView key, ByteView bytes) {
    const Tip tip = parse_gone(bytes);
    return tip.at.revision <= at.value || show_at(key, tip, at, visit);
  };
  if (bounds.empty()) return std::nullopt;
  if (bounds.single) {
    if (const auto now = table_.get(Space::kNow, bounds.from)) {
      show_now(bounds.from, *now);
    } else if (const auto gone = table_.get(Space::kGone, bounds.from)) {
      show_gone(bounds.from, *gone);
    }
    return std::nullopt;
  }
  std::optional<std::string> go_on;
  std::vector<std::pair<std::string, std::string>> gone;  // keys and their tips
  std::size_t tombstones = 0;
  const auto add_gone = [&](ByteView key, ByteView tip) {
    if (tombstones++ == keys_max) {
      go_on = key;
    } else if (parse_gone(tip).at.revision > at.value) {
      gone.emplace_back(key, tip);
    }
    return !go_on;
  };
  if (at < revision()) table_.scan(Space::kGone, bounds.from, bounds.to, add_gone);
  const std::string to = go_on.value_or(bounds.to);
  auto next = gone.begin();
  bool more = true;
  const auto shown = [&](ByteView key, bool goes_on) {
    if (!goes_on) go_on = std::string(key) + '\0';
    return more = goes_on;
  };
  const auto show_gone_below = [&](std::optional<ByteView> key) {
    for (; more && next != gone.end() && (!key || next->first < *key); ++next) {
      shown(next->first, show_gone(next->first, next->second));
    }
    return more;
  };
  std::size_t looked_at = 0;
  table_.scan(Space::kNow, bounds.from, to, [&](ByteView key, ByteView bytes) {
    if (!show_gone_below(key)) return false;
    if (looked_at++ < keys_max) return shown(key, show_now(key, bytes));
    go_on = key;
    return more = false;
  });
  show_gone_below(std::nullopt);
  return go_on;
}

RangeResult Mvcc::range(const RangeRequest& request) const {
  RequestBudget unlimited;
  return range(request, unlimited, true);
}

std::optional<std::int64_t> Mvcc::expiry_time(const RangeRequest& request,
                                              std::optional<std::int64_t> now_ms) const {
  const bool applies = now_ms && request.revision <= 0 && moments_.maybe_due(*now_ms);
  return applies && !Mutants::on(Mutant::kExpiredKeyRead) ? now_ms : std::nullopt;
}

bool Mvcc::is_expired(ByteView key, std::int64_t now_ms) const {
  const std::optional<std::string> deadline = live_->value(expiry_name(key));
  return deadline && std::stoll(*deadline) <= now_ms;
}

// Few keys are overdue at a time. After a burst, the deadlines of the range may be fewer.
std::vector<Place> Mvcc::expired_versions(const KeyBounds& bounds, std::int64_t now_ms) const {
  std::vector<Place> places;
  const auto add = [&](ByteView key) {
    if (const auto row = table_.get(Space::kNow, key)) places.push_back(parse_now(*row).tip.at);
  };
  std::size_t left = kRangeSliceKeys;
  each_ending(table_, -kNever, now_ms, [&](ByteView key, std::int64_t) {
    if (bounds.contains(key)) add(key);
    return --left > 0;
  });
  if (left == 0) {
    places.clear();
    live_->scan(expiry_name(bounds.from), expiry_name(bounds.to), [&](ByteView name, ByteView ms) {
      if (std::stoll(std::string(ms)) <= now_ms) add(name.substr(expiry_set().size()));
      return true;
    });
  }
  stable_sort_in_slices(places, std::less<>());
  return places;
}

RangeResult Mvcc::range(const RangeRequest& request, RequestBudget& budget, bool keeps,
                        std::optional<std::int64_t> now_ms) const {
  now_ms = expiry_time(request, now_ms);
  KeyBounds bounds(request.range);
  RangeResult result;
  if (bounds.empty() || !budget.read(kLookupCost)) return result;
  const std::uint64_t held = budget.held();
  const std::size_t keep_max = rows_to_keep(request);
  // Rows that are only counted are not copied, and a value is read only if it is returned.
  struct Row {
    KeyValue kv;
    std::optional<Place> unread;  // where the value is
  };
  VectorBuilder<Row> found;
  const auto take = [&](const Version& version) {
    if (now_ms && is_expired(version.key, *now_ms)) {
      return budget.read(kElementCost + version.key.size());
    }
    ++result.count;
    const std::size_t old_value = version.value ? kLookupCost + version.value->size() : 0;
    if (!budget.read(kElementCost + version.key.size() + old_value)) return false;
    if (request.count_only || found.size() >= keep_max) return true;
    Row row{key_value(version.key, version.head, version.place), version.place};
    if (!passes_filters(request, row.kv)) return true;
    if (version.value && !request.keys_only) {
      row.kv.value = *version.value;
      row.unread.reset();
    }
    return budget.hold(result_bytes(found.push_back(std::move(row)).kv));
  };
  const auto read_value = [&](Row& row) -> std::size_t {
    if (!row.unread || budget.exceeded()) return 0;
    row.kv.value = value_at(row.kv.key, *row.unread);
    row.unread.reset();
    budget.read(kLookupCost + row.kv.value.size());
    return row.kv.value.size();
  };
  const bool now =
      request.revision <= 0 || static_cast<std::uint64_t>(request.revision) >= revision().value;
  if (now) {
    each_now(bounds, take);
  } else {
    const Revision at{static_cast<std::uint64_t>(request.revision)};
    while (auto next = each_at(bounds, at, kRangeSliceKeys, take)) {
      if (budget.exceeded()) break;
      bounds.from = *std::move(next);
    }
  }
  std::vector<Row> kept = found.take();
  if (request.sort_target == SortTarget::kValue) {
    for (Row& row : kept) budget.hold(read_value(row));
  }
  if (request.count_only || budget.exceeded()) return result;
  result.more = sort_and_limit(request, kept, &Row::kv);
  budget.release_to(held);
  if (keeps) result.kvs.reserve(kept.size());
  for (Row& row : kept) {
    if (!request.keys_only) read_value(row);
    if (request.keys_only) std::string().swap(row.kv.value);
    KeyValue kv = std::move(row.kv);
    if (!budget.hold(result_bytes(kv))) break;
    if (keeps) result.kvs.push_back(std::move(kv));
    SlicedTask::count_work();
  }
  return result;
}

Mvcc::RangeWalk Mvcc::begin_range(const RangeRequest& request,
                                  std::optional<std::int64_t> now_ms) const {
  RangeWalk walk;
  walk.at = request.revision > 0 ? Revision{static_cast<std::uint64_t>(request.revision)}
                                 : facts_.revision;
  const KeyBounds bounds(request.range);
  walk.next = bounds.from;
  walk.done = bounds.empty();
  // Deadlines have no history, so a later slice could not look them up.
  if (const auto time = expiry_time(request, now_ms); time && !walk.done) {
    walk.expired = std::make_shared<const std::vector<Place>>(expired_versions(bounds, *time));
    walk.count = -std::ssize(*walk.expired);
  }
  return walk;
}

std::vector<KeyValue> Mvcc::range_slice(const RangeRequest& request, RangeWalk& walk,
                                        RangeBudget budget,
                                        std::vector<std::size_t>* value_sizes) const {
  std::vector<KeyValue> out;
  KeyBounds bounds(request.range);
  CAPSTAN_ASSERT(!walk.done && !bounds.single && !wants_sort(request));
  bounds.from = walk.next;
  std::size_t seen = 0;
  const auto list = [&](const Version& version) {
    ++seen;
    ++walk.count;
    if (walk.expired && std::ranges::binary_search(*walk.expired, version.place)) return true;
    KeyValue kv = key_value(version.key, version.head, version.place);
    if (!passes_filters(request, kv)) return true;
    walk.more = request.limit > 0 && walk.listed == request.limit;
    if (walk.more) return false;
    ++walk.listed;
    std::optional<std::size_t> size;  // of a value that need not be read
    if (value_sizes != nullptr && version.row != nullptr) size = version.row->value_size;
    if (request.keys_only) size = 0;
    if (!size) {
      kv.value = version.value ? std::string(*version.value) : value_at(kv.key, version.place);
    }
    budget.bytes -= std::min(budget.bytes, kv.key.size() + kv.value.size());
    if (value_sizes != nullptr) {
      value_sizes->push_back(size.value_or(std::exchange(kv.value, {}).size()));
    }
    out.push_back(std::move(kv));
    return budget.bytes > 0;
  };
  if (!request.count_only && !walk.more) {
    const Revision at = Mutants::on(Mutant::kLongRangeReadsNow) ? facts_.revision : walk.at;
    // each_at() reads that many tombstones in advance, also if the slice fills up before them.
    const std::size_t keys = std::min(budget.keys, walk.keys_hint);
    std::optional<std::string> next = each_at(bounds, at, keys, list);
    walk.keys_hint = 2 * (budget.bytes == 0 ? seen : keys);
    walk.done = !next;
    if (next) walk.next = *std::move(next);
    if (!walk.more) return out;
  }
  count_slice(walk, bounds.to, budget.keys - std::min(budget.keys, seen), 1 + budget.keys / 4);
  return out;
}

void Mvcc::count_slice(RangeWalk& walk, const std::string& to, std::size_t work,
                       std::size_t segment_rows) const {
  CAPSTAN_ASSERT(changes_ == 0);
  if (walk.known_count) {
    walk.count = *walk.known_count;
    walk.next = to;
  }
  while (walk.next < to && work > 0) {
    KeyCounts::Part part =
        counts_->first_part({walk.next, to, walk.at, facts_.compacted, segment_rows});
    walk.count += part.keys.value_or(0);
    if (!part.keys) {
      const auto count_one = [&](const Version&) {
        ++walk.count;
        return true;
      };
      const KeyBounds bounds = KeyBounds::between(walk.next, part.end);
      part.end = each_at(bounds, walk.at, segment_rows, count_one).value_or(part.end);
      part.work += segment_rows;
    }
    work -= std::min(work, part.work);
    walk.next = std::move(part.end);
  }
  walk.done = walk.next >= to;
}

}  // namespace capstan::cp
