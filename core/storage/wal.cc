#include "core/storage/wal.h"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <utility>

#include "core/storage/wal_manifest.h"
#include "core/storage/wal_state.h"
#include "core/util/check.h"
#include "core/util/mutants.h"

namespace capstan {

namespace {

// The text between prefix and suffix as a hexadecimal number.
std::optional<std::uint64_t> number_in(std::string_view name, std::string_view prefix,
                                       std::string_view suffix) {
  if (name.size() <= prefix.size() + suffix.size()) return std::nullopt;
  if (!name.starts_with(prefix) || !name.ends_with(suffix)) return std::nullopt;
  name.remove_prefix(prefix.size());
  name.remove_suffix(suffix.size());
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), number, 16);
  if (error != std::errc() || end != name.data() + name.size()) return std::nullopt;
  return number;
}

}  // namespace

Status write_zeros(File& file, std::uint64_t from, std::uint64_t to) {
  static const std::string zeros(kFillSlice, '\0');
  while (from < to) {
    const ByteView slice = ByteView(zeros).substr(
        0, static_cast<std::size_t>(std::min<std::uint64_t>(to - from, zeros.size())));
    if (Status written = file.write_uncached(from, std::span(&slice, 1)); !written) return written;
    if (Status synced = file.sync(); !synced) return synced;
    from += slice.size();
  }
  return {};
}

// ---- names --------------------------------------------------------------------------------------

std::string Wal::State::segment_name(std::uint64_t sequence) {
  char text[32];
  std::snprintf(text, sizeof text, "%016llx.wal", static_cast<unsigned long long>(sequence));
  return text;
}
std::string Wal::State::past_name(std::uint64_t sequence) {
  char text[32];
  std::snprintf(text, sizeof text, "%016llx.past", static_cast<unsigned long long>(sequence));
  return text;
}
std::string Wal::State::spare_name(std::uint64_t number) {
  char text[32];
  std::snprintf(text, sizeof text, "spare-%llx", static_cast<unsigned long long>(number));
  return text;
}
std::optional<std::uint64_t> Wal::State::segment_number(const std::string& name) {
  return number_in(name, "", ".wal");
}
std::optional<std::uint64_t> Wal::State::past_number(const std::string& name) {
  if (name == wal::kManifestName) return std::nullopt;
  return number_in(name, "", ".past");
}
std::optional<std::uint64_t> Wal::State::spare_number(const std::string& name) {
  return number_in(name, "spare-", "");
}

// ---- segments -----------------------------------------------------------------------------------

Result<std::unique_ptr<File>> Wal::State::take_blank(std::uint64_t bytes, std::string& name) {
  while (spares.empty() && may_drop_past()) {  // rather than wait for zeros
    if (Status recycled = recycle_past(); !recycled) return std::unexpected(recycled.error());
  }
  if (bytes == options.segment_bytes && !spares.empty()) {
    name = spare_name(spares.front());
    Result<std::unique_ptr<File>> file = directory.open(name);
    if (file) spares.pop_front();
    return file;
  }
  name = spare_name(next_spare);
  Result<std::unique_ptr<File>> file = directory.create(name);
  if (!file) return file;
  ++next_spare;
  const Status zeroed = write_zeros(**file, 0, bytes);
  if (!zeroed) {
    file->reset();
    if (Status removed = directory.remove(name); !removed) return std::unexpected(removed.error());
    return std::unexpected(zeroed.error());
  }
  return file;
}

Result<std::unique_ptr<File>> Wal::State::make_segment(const wal::SegmentHeader& header,
                                                       ByteView groups) {
  std::string blank;
  Result<std::unique_ptr<File>> file = take_blank(header.segment_bytes, blank);
  if (!file) return file;
  const std::string sector = wal::encode(header);
  const ByteView copy(sector);
  const std::string page = sector + std::string(wal::kPage - sector.size(), '\0');
  const ByteView front[] = {page, groups};
  Status done = (*file)->write(0, front);
  if (done) done = (*file)->write(header.segment_bytes - wal::kSector, std::span(&copy, 1));
  if (done) done = (*file)->sync();
  // Whole before it gets its name: a segment without a good header has rotted, never torn.
  if (done) done = directory.rename(blank, segment_name(header.sequence));
  if (!done && done.error().code == ErrorCode::kNoSpace) {
    file->reset();  // otherwise each retry would leave a file behind
    if (Status removed = directory.remove(blank); !removed) return std::unexpected(removed.error());
  }
  if (!done) return std::unexpected(done.error());
  if (!mutants::no_directory_sync) done = directory.sync();
  if (!done) return give_up(done.error());
  return file;
}

void Wal::State::activate(const wal::SegmentHeader& header, std::unique_ptr<File> file,
                          std::size_t at) {
  segments.push_back({header.sequence, header.first_group, header.segment_bytes});
  active = std::move(file);
  offset = at;
  salt = header.salt;
}

std::unexpected<Error> Wal::State::give_up(const Error& error) {
  failed = true;
  return fail(error.code == ErrorCode::kTemporary ? error.code : ErrorCode::kIo, error.context);
}

Status Wal::State::record_segments(std::size_t released) {
  wal::Manifest manifest{.oldest = segments[released].sequence,
                         .newest = segments.back().sequence,
                         .newest_first_batch = segments.back().first_group,
                         .backend_commit = options.backend_commit};
  for (std::size_t i = released; i < segments.size(); ++i) manifest.bytes += segments[i].file_bytes;
  const Status stored = wal::store_manifest(directory, manifest);
  return stored ? stored : give_up(stored.error());
}

Status Wal::State::roll(std::size_t group_bytes) {
  // What the next header says about this segment's last group must be true of the disk.
  if (may_have_stray_group && offset < groups_end()) {
    if (Status erased = write_groups(offset, std::string(wal::kSector, 0)); !erased) return erased;
  }
  if (durable < last_group || may_have_stray_group) {
    if (Status synced = sync_active(); !synced) return synced;
  }
  may_have_stray_group = false;
  const std::size_t needed =
      (group_bytes + wal::kSegmentOverhead + wal::kPage - 1) / wal::kPage * wal::kPage;
  const wal::SegmentHeader header{
      .cluster = options.cluster,
      .node = options.node,
      .sequence = segments.back().sequence + 1,
      .salt = salts.next(),
      .segment_bytes = std::max(options.segment_bytes, needed),
      .first_group = last_group + 1,
      .previous = digest,
      .gap_from = 0,
      .gap_why = {},
  };
  Result<std::unique_ptr<File>> file = make_segment(header, {});
  if (!file) {
    if (file.error().code != ErrorCode::kNoSpace) failed = true;
    return std::unexpected(file.error());
  }
  activate(header, *std::move(file), wal::kPage);
  return record_segments(0);
}

// ---- appending ----------------------------------------------------------------------------------

Wal::Wal(std::unique_ptr<State> state) : state_(std::move(state)) {}
Wal::~Wal() = default;

Result<bool> Wal::exists(Directory& directory) {
  const Result<std::vector<std::string>> names = directory.list();
  if (!names) return std::unexpected(names.error());
  return std::ranges::any_of(
      *names, [](const auto& name) { return State::segment_number(name).has_value(); });
}

bool Wal::owns(const std::string& name) {
  return State::segment_number(name) || State::past_number(name) || State::spare_number(name) ||
         name == State::kFillingName || name == wal::kManifestName;
}

void Wal::set_direct(bool direct) { state_->direct = direct; }

void Wal::enable_sync_retries() {
  CAPSTAN_ASSERT(state_->durable == state_->last_group);
  state_->retries_syncs = true;
}

std::size_t Wal::record_bytes(const Record& record) { return wal::encoded_bytes(record); }

Result<std::uint64_t> Wal::append(std::span<const Record> records) {
  CAPSTAN_ASSERT(!records.empty());
  Result<std::uint64_t> appended = state_->append_group(records, state_->direct);
  if (appended) state_->sealed = false;
  return appended;
}

Result<std::uint64_t> Wal::State::append_group(std::span<const Record> records, bool ends_sector) {
  CAPSTAN_ASSERT(!failed);
  if (Status whole = rewrite_if_dropped(); !whole) return std::unexpected(whole.error());
  buffer.assign(wal::kGroupHeaderBytes, '\0');
  for (const Record& record : records) wal::append_record(buffer, record);
  if (buffer.size() > kWalGroupBytesMax)
    return fail(ErrorCode::kTooLarge, "wal: batch exceeds the size limit");
  std::size_t bytes = (buffer.size() + wal::kSector - 1) / wal::kSector * wal::kSector;
  if (offset + bytes > groups_end()) {
    if (Status rolled = roll(bytes); !rolled) return std::unexpected(rolled.error());
  }
  const wal::GroupFields fields{
      .number = last_group + 1,
      .durable = durable,
      .records = static_cast<std::uint32_t>(records.size()),
      .previous = digest,
  };
  Hash128 last_digest = wal::finish_group(buffer, fields, salt);
  CAPSTAN_ASSERT(buffer.size() == bytes);
  std::uint64_t last = fields.number;
  if (ends_sector) {
    wal::pad_groups(buffer, offset, options.sector_bytes, durable, salt, last, last_digest);
    bytes = buffer.size();
  }
  CAPSTAN_ASSERT(offset + bytes <= groups_end());
  if (Status written = write_groups(offset, buffer); !written) {
    return std::unexpected(written.error());
  }
  if (retries_syncs) unsynced += buffer;
  offset += bytes;
  digest = last_digest;
  last_group = last;
  return fields.number;
}

Status Wal::State::write_groups(std::size_t at, ByteView groups) {
  // To the end of its page: the kernel would first read the rest of one it no longer caches, and
  // what a recycled segment held was written long ago.
  static const std::string zeros(wal::kPage, '\0');
  const std::size_t rest = (wal::kPage - (at + groups.size()) % wal::kPage) % wal::kPage;
  const ByteView parts[] = {groups, ByteView(zeros).substr(0, rest)};
  Status written = direct ? active->write_uncached(at, parts) : active->write(at, parts);
  if (written) return {};
  if (written.error().code != ErrorCode::kNoSpace) failed = true;
  may_have_stray_group = true;
  // On NFS, a write can report the failure of earlier writes in place of the next sync.
  may_be_dropped = !unsynced.empty();
  return written;
}

Status Wal::State::rewrite_if_dropped() {
  if (!std::exchange(may_be_dropped, false)) return {};
  return write_groups(offset - unsynced.size(), unsynced);
}

Status Wal::State::sync_active() {
  if (Status rewritten = rewrite_if_dropped(); !rewritten) return rewritten;
  if (Status synced = active->sync(); !synced && !mutants::sync_error_ignored) {
    const bool may_retry = retries_syncs && synced.error().code == ErrorCode::kNoSpace;
    if (!may_retry) return give_up(synced.error());
    may_be_dropped = !mutants::retry_without_rewrite;
    return synced;
  }
  durable = last_group;
  unsynced.clear();
  return {};
}

Status Wal::sync() {
  CAPSTAN_ASSERT(!state_->failed);
  if (state_->durable == state_->last_group) return {};
  if (state_->offset % state_->options.sector_bytes != 0) {
    const Result<std::uint64_t> padded = state_->append_group({}, true);
    if (!padded && (state_->failed || state_->retries_syncs)) {
      return std::unexpected(padded.error());
    }
  }
  return state_->sync_active();
}

Status Wal::seal() {
  if (Status synced = sync(); !synced) return synced;
  if (state_->sealed) return {};
  state_->unsynced.shrink_to_fit();
  if (Result<std::uint64_t> group = state_->append_group({}, true); !group) {
    return std::unexpected(group.error());
  }
  state_->sealed = true;
  return sync();
}

// ---- space --------------------------------------------------------------------------------------

Status Wal::release(std::uint64_t position, std::uint64_t backend_commit) {
  State& s = *state_;
  CAPSTAN_ASSERT(!s.failed);
  std::size_t count = 0;
  while (count + 1 < s.segments.size() && s.segments[count + 1].first_group <= position) ++count;
  if (count == 0) return {};
  s.options.backend_commit = std::max(s.options.backend_commit, backend_commit);
  if (Status recorded = s.record_segments(count); !recorded) return recorded;
  Status done;
  for (; count > 0; --count) {
    const std::uint64_t oldest = s.segments.front().sequence;
    done = s.directory.rename(State::segment_name(oldest), State::past_name(oldest));
    if (!done) break;
    s.past.push_back(s.segments.front());
    s.segments.pop_front();
  }
  while (done && s.has_surplus_past()) done = s.recycle_past();
  // Before a spare is written over: under its old name it would look like rot.
  if (Status synced = s.directory.sync(); !synced) return s.give_up(synced.error());
  return done;
}

bool Wal::State::may_drop_past() const {
  if (past.empty()) return false;
  return retained == 0 || (past.size() > 1 ? past[1] : segments.front()).first_group <= retained;
}

Status Wal::retain(std::uint64_t position) {
  State& s = *state_;
  s.retained = position;
  for (; s.has_surplus_past(); s.past.pop_front()) {
    const std::string name = State::past_name(s.past.front().sequence);
    if (Status removed = s.directory.remove(name); !removed) return removed;
  }
  return {};
}

Status Wal::State::recycle_past() {
  const Segment oldest = past.front();
  const std::string name = past_name(oldest.sequence);
  const bool reusable = oldest.file_bytes == options.segment_bytes && spares.size() < kSparesMax;
  const Status gone =
      reusable ? directory.rename(name, spare_name(next_spare)) : directory.remove(name);
  if (!gone) return gone;
  if (reusable) spares.push_back(next_spare++);
  past.pop_front();
  return {};
}

Result<Wal::Spares> Wal::prepare_spares(std::size_t count) {
  State& s = *state_;
  CAPSTAN_ASSERT(!s.failed);
  if (s.spares.size() >= count) return Spares::kReady;
  const auto no_space = [&]() -> Result<Spares> {
    if (s.past.empty()) return Spares::kNoSpace;
    if (Status recycled = s.recycle_past(); !recycled) return std::unexpected(recycled.error());
    return s.spares.size() >= count ? Spares::kReady : Spares::kFilling;
  };
  if (s.filling == nullptr) {
    Result<std::unique_ptr<File>> file = s.directory.create(State::kFillingName);
    if (!file && file.error().code == ErrorCode::kNoSpace) return no_space();
    if (!file) return std::unexpected(file.error());
    s.filling = *std::move(file);
    s.filled = 0;
  }
  const std::uint64_t to = std::min<std::uint64_t>(s.filled + kFillSlice, s.options.segment_bytes);
  Status done = write_zeros(*s.filling, s.filled, to);
  if (done && to == s.options.segment_bytes) {
    s.filling = nullptr;
    done = s.directory.rename(State::kFillingName, State::spare_name(s.next_spare));
    if (done) s.spares.push_back(s.next_spare++);
  }
  if (done) {
    s.filled = to;
    return s.spares.size() >= count ? Spares::kReady : Spares::kFilling;
  }
  if (done.error().code != ErrorCode::kNoSpace) return std::unexpected(done.error());
  s.filling = nullptr;
  if (Status removed = s.directory.remove(State::kFillingName); !removed) {
    return std::unexpected(removed.error());
  }
  return no_space();
}

Status Wal::drop_past(std::size_t spares) {
  while (!state_->past.empty() && state_->spares.size() < spares) {
    if (Status recycled = state_->recycle_past(); !recycled) return recycled;
  }
  while (!state_->past.empty()) {
    const std::string name = State::past_name(state_->past.front().sequence);
    if (Status removed = state_->directory.remove(name); !removed) return removed;
    state_->past.pop_front();
  }
  return {};
}

Status Wal::drop_spares(std::size_t keep) {
  State& s = *state_;
  for (; s.spares.size() > keep; s.spares.pop_back()) {
    if (Status gone = s.directory.remove(State::spare_name(s.spares.back())); !gone) return gone;
  }
  if (s.filling == nullptr || s.spares.size() < keep) return {};
  s.filling = nullptr;
  return s.directory.remove(State::kFillingName);
}

std::uint64_t Wal::preallocated_bytes() const {
  const State& s = *state_;
  return s.groups_end() - s.offset + (s.spares.size() + s.past.size()) * s.options.segment_bytes;
}

std::size_t Wal::segment_bytes() const { return state_->options.segment_bytes; }
std::size_t Wal::spares() const { return state_->spares.size(); }
std::uint64_t Wal::position() const { return state_->last_group; }
std::uint64_t Wal::bytes() const {
  std::uint64_t bytes = 0;
  for (const State::Segment& segment : state_->segments) bytes += segment.file_bytes;
  return bytes;
}

}  // namespace capstan
