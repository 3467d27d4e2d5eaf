// The rules of keyspaces as rows of Space::kMeta:
//
//   cp/keyspaces                   all that hold now
//   cp/certificate/ PREFIX EPOCH   one whose epoch is over, with the proof of how that began
//
// The rows have this layout (notation: core/util/coding.h). keyspace_parts.cc declares a rule and
// levels, and orphan_store.cc describes the rows of orphans.
//
//   "cp/keyspaces"                    table
//   "cp/keyspace-progress"            u64 XXH3 of that table, and its first two lists with the
//                                     empty entries that refused steps have added since.
//                                     It applies only if the hash matches.
//                                     Releases before 0.3.0 ignore it.
//   "cp/certificate/", b prefix, be64 epoch
//                                     The epoch's final rule, in format 2
//
//   table = u8 format (1 to 4), v last epoch,
//           imports in progress: list(v attempt, actor, v batches, v rows),
//           switches with excluded members: list(v epoch, v cutover revision, v orphan reports,
//           v orphan rows, v next orphan number),
//           list(rule, [from format 3: levels], [format 4: options])
#include <algorithm>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/fields.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "cp/state/keyspace_parts.h"
#include "cp/state/keyspaces.h"

namespace capstan::cp {
namespace {

// The second only where it is needed: members of older versions do not know it.
constexpr std::uint8_t kKeyspacesFormat = 1, kWholeFormat = 2;
// Adds the rule of the default keyspace, and the consistency levels. It needs cluster version 3.
constexpr std::uint8_t kLevelsFormat = 3;
constexpr std::uint8_t kOptionsFormat = 4;  // it needs cluster version 5
constexpr ByteView kKeyspacesKey = "cp/keyspaces", kProgressKey = "cp/keyspace-progress";

constexpr auto kAsCarried = [](auto io, auto& carried) {
  actor_fields(io, carried.by);
  io.varint(carried.batches);
  io.varint(carried.rows);
};

std::string certificates_of(const std::string& prefix) {
  std::string name = "cp/certificate/";
  put_bytes(name, prefix);
  return name;
}

}  // namespace

void Keyspaces::load() {
  rules_ = KeyspaceRules(own_);
  KeyspaceRule own = rules_.own();
  own.handed_over = own_ == Mode::kAp;  // the log never had any of it
  rules_.set(std::move(own));
  last_ = rules_.own().epoch;
  carried_.clear();
  orphans_.clear();
  forgotten_.clear();
  digest_ = 0;
  ++version_;
  const auto row = table_.get(Space::kMeta, kKeyspacesKey);
  if (!row) return;
  Reader in(*row);
  const std::uint8_t format = in.u8();
  CAPSTAN_ASSERT(format >= kKeyspacesFormat && format <= kOptionsFormat);
  last_ = {in.varint()};
  decode_progress(in);
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    KeyspaceRule rule;
    rule_fields(Fields(in), rule, format >= kWholeFormat);
    if (format >= kLevelsFormat) level_fields(Fields(in), rule.consistency);
    if (format == kOptionsFormat) option_fields(Fields(in), rule.options);
    rules_.set(std::move(rule));
  }
  CAPSTAN_ASSERT(in.done());
  digest_ = xxh3(*row, 0);
  // An earlier release does not erase this row when it stores the rules.
  if (const auto progress = table_.get(Space::kMeta, kProgressKey)) {
    Reader later(*progress);
    if (later.u64() == digest_) decode_progress(later);
  }
}

std::string Keyspaces::encode_progress() const {
  std::string out;
  Fields(out).map(carried_, kAsVarint, kAsCarried);
  orphans_.encode(out);
  return out;
}

void Keyspaces::decode_progress(Reader& in) {
  carried_.clear();
  Fields(in).map(carried_, kAsVarint, kAsCarried);
  orphans_.decode(in);
}

void Keyspaces::store_progress() {
  std::string row;
  put_u64(row, digest_);
  table_.put(Space::kMeta, std::string(kProgressKey), row + encode_progress());
}

void Keyspaces::store() {
  const bool extended = rules_.needs_version_3();
  const bool whole = extended || std::ranges::any_of(rules_.all(), needs_whole);
  std::string row;
  const bool has_options = rules_.has_options();
  put_u8(row, has_options ? kOptionsFormat
              : extended  ? kLevelsFormat
              : whole     ? kWholeFormat
                          : kKeyspacesFormat);
  put_varint(row, last_.value);
  row += encode_progress();
  put_varint(row, rules_.all().size() - (extended ? 0 : 1));
  for (const KeyspaceRule& rule : rules_.all()) {
    if (extended || !rule.prefix.empty()) rule_fields(Fields(row), rule, whole);
    if (extended) level_fields(Fields(row), rule.consistency);
    if (has_options) option_fields(Fields(row), rule.options);
  }
  digest_ = xxh3(row, 0);
  ++version_;
  mvcc_.moments().load();  // whose they are may have changed
  mvcc_.usage().follow(rules_, false);
  table_.put(Space::kMeta, std::string(kKeyspacesKey), std::move(row));
  if (table_.get(Space::kMeta, kProgressKey)) table_.erase(Space::kMeta, kProgressKey);
}

KeyspacesResult Keyspaces::answer(const KeyspaceRequest& request) const {
  using Action = KeyspaceRequest::Action;
  if (request.action == Action::kCertificates) return {certificates(request.rule.prefix)};
  KeyspacesResult result{rules_.all()};
  const KeyspaceRule* rule = rules_.find(request.rule.prefix);
  const bool about_orphans =
      request.action >= Action::kOrphans && request.action <= Action::kDropOrphans;
  if (about_orphans && rule != nullptr) result.orphans = orphans_.list(*rule, request.action);
  return result;
}

// ---- Certificates -------------------------------------------------------------------------------

void Keyspaces::keep_certificate(const KeyspaceRule& over) {
  if (!over.proof.from) return;
  std::string name = certificates_of(over.prefix), row;
  put_u64_be(name, over.epoch.value);
  rule_fields(Fields(row), over, true);
  table_.put(Space::kMeta, name, row);
  forget_certificates(over.prefix, kCertificatesMax - 1);  // the last is with the rule
}

void Keyspaces::forget_certificates(const std::string& prefix, std::size_t but_last) {
  const std::string from = certificates_of(prefix);
  std::vector<std::string> names;
  table_.scan(Space::kMeta, from, end_of_prefix(from), [&](ByteView name, ByteView) {
    names.emplace_back(name);
    return true;
  });
  for (std::size_t i = 0; i + but_last < names.size(); ++i) table_.erase(Space::kMeta, names[i]);
}

std::vector<KeyspaceRule> Keyspaces::certificates(const std::string& prefix) const {
  const std::string from = certificates_of(prefix);
  std::vector<KeyspaceRule> all;
  table_.scan(Space::kMeta, from, end_of_prefix(from), [&](ByteView, ByteView row) {
    Reader in(row);
    rule_fields(Fields(in), all.emplace_back(), true);
    return true;
  });
  const KeyspaceRule* now = rules_.find(prefix);
  if (now != nullptr && now->proof.from) all.push_back(*now);
  for (std::size_t i = 1; i < all.size(); ++i) {
    WriteCounts& after = all[i - 1].proof.after;
    for (const WriteAccount& account : all[i].proof.writes) after = sum(after, account.before);
  }
  return all;
}

}  // namespace capstan::cp
