// Inside of the log, shared by wal.cc (writing), wal_recovery.cc (opening) and wal_reader.cc.
// Nobody else includes it.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "core/storage/wal.h"
#include "core/storage/wal_format.h"
#include "core/util/random.h"

namespace capstan {

// Writes zeros and syncs each slice, so that other syncs on the disk do not wait for all of them.
inline constexpr std::size_t kFillSlice = 1024 * 1024;
Status write_zeros(File& file, std::uint64_t from, std::uint64_t to);

struct Wal::State {
  static constexpr const char* kFillingName = "filling";
  static constexpr std::size_t kSparesMax = 16;  // beyond it they are removed

  State(Directory& directory, WalOptions options)
      : directory(directory), options(options), salts(options.salt_seed) {}

  struct Segment {
    std::uint64_t sequence;
    std::uint64_t first_group;
    std::uint64_t file_bytes;
  };

  static std::string segment_name(std::uint64_t sequence);
  static std::string past_name(std::uint64_t sequence);
  static std::string spare_name(std::uint64_t number);
  // The number in a name of ours; nullopt if it is not one.
  static std::optional<std::uint64_t> segment_number(const std::string& name);
  static std::optional<std::uint64_t> past_number(const std::string& name);
  static std::optional<std::uint64_t> spare_number(const std::string& name);

  std::size_t groups_end() const { return segments.back().file_bytes - wal::kPage; }

  Status adopt_spares(const std::vector<std::string>& names);
  // A file of `bytes` that is zero-filled or recycled, under a spare's name, which goes to `name`.
  Result<std::unique_ptr<File>> take_blank(std::uint64_t bytes, std::string& name);
  // Makes it the segment that `header` says: header and copy, `groups` behind them, sync, rename,
  // sync of the directory. A segment of that name is replaced.
  Result<std::unique_ptr<File>> make_segment(const wal::SegmentHeader& header, ByteView groups);
  Result<std::unique_ptr<File>> reuse_segment(const wal::SegmentHeader& header,
                                              std::size_t end_of_groups);
  // Appends go to this segment from now on.
  void activate(const wal::SegmentHeader& header, std::unique_ptr<File> file, std::size_t offset);
  // Writes the manifest, leaving out the `released` oldest segments.
  Status record_segments(std::size_t released);
  // Marks the WAL unusable. The result is kIo even for ENOSPC, because a retry is not safe.
  std::unexpected<Error> give_up(const Error& error);
  // Writes groups to the active segment, followed by zeros up to the end of their page.
  Status write_groups(std::size_t at, ByteView groups);
  Status rewrite_if_dropped();
  Status sync_active();
  Status roll(std::size_t group_bytes);
  // True if `past` has an oldest segment, and it is not retained.
  bool may_drop_past() const;
  bool has_surplus_past() const { return past.size() > options.past && may_drop_past(); }
  // The oldest of `past` becomes a spare, or goes where there are enough.
  Status recycle_past();
  Result<std::uint64_t> append_group(std::span<const Record> records, bool ends_sector);

  Directory& directory;
  WalOptions options;
  Rng salts;

  std::deque<Segment> segments;  // oldest first; the last one is active
  std::unique_ptr<File> active;
  std::size_t offset = 0;  // of the next group
  std::uint64_t salt = 0;

  std::uint64_t last_group = 0;  // number; the next one gets one more
  std::uint64_t durable = 0;     // groups up to here are
  Hash128 digest;                // of the last group
  bool sealed = true;            // the last group is empty, or there is none
  bool failed = false;           // an error that is final has happened
  bool direct = false;
  std::string buffer;  // of one group

  // With `retries_syncs`, `unsynced` holds the groups after `durable`, which end at `offset`.
  bool retries_syncs = false;
  std::string unsynced;
  bool may_be_dropped = false;  // the file may lack them, even after a successful sync
  // A failed write may have left a valid group at `offset`, which the next segment would skip.
  bool may_have_stray_group = false;

  std::deque<Segment> past;          // released and still readable, oldest first
  std::deque<std::uint64_t> spares;  // numbers; whole and synced
  std::uint64_t next_spare = 1;
  std::uint64_t retained = 0;     // see Wal::retain()
  std::unique_ptr<File> filling;  // a spare in the making
  std::uint64_t filled = 0;
};

}  // namespace capstan
