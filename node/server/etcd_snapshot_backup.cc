#include "node/server/etcd_snapshot_backup.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "core/util/check.h"
#include "node/machine/stores.h"
#include "node/server/etcd_import.h"
#include "node/server/etcd_row_converter.h"

namespace capstan::node {
namespace {

constexpr std::size_t kCapstanRecordBytes = std::size_t{64} << 10;
constexpr std::size_t kSnapshotStepBytes = std::size_t{1} << 20;

class EtcdSnapshotWriter final : public BackupWriter {
 public:
  explicit EtcdSnapshotWriter(NodeSnapshot snapshot)
      : rows_(std::move(snapshot), std::bind_front(&EtcdSnapshotWriter::convert, this)) {
    begin_pass();
  }

  const BackupManifest& manifest() const override { return rows_.manifest(); }
  bool needs_store(GroupId id) const override { return rows_.needs_store(id); }

  bool prepare_some() override {
    if (rows_.prepare_some()) return true;
    while (status_ && !ended_ && pages_.size() < kSnapshotStepBytes) step();
    pages_.clear();
    if (!status_ || !ended_) return status_.has_value();
    pages_ = header_;
    rows_.rewind();
    begin_pass();
    return false;
  }

  Result<std::string> next(std::size_t bytes) override {
    while (status_ && !ended_ && pages_.size() - sent_ < bytes) {
      pages_.erase(0, std::exchange(sent_, 0));
      step();
    }
    if (!status_) return std::unexpected(status_.error());
    std::string piece = pages_.substr(sent_, bytes);
    sent_ += piece.size();
    return piece;
  }

 private:
  void begin_pass() {
    file_.emplace([this](ByteView pages) { pages_ += pages; });
    converter_.emplace(manifest().mode, *file_, [](Omission, ByteView) {});
    records_ = 0;
    ended_ = false;
  }

  ByteView convert(GroupId store, Space space, ByteView key, ByteView value) {
    if (store != kRaftGroup || !status_) return value;
    const std::uint64_t before = converter_->changes();
    status_ = converter_->add(store, {space, std::string(key), std::string(value)});
    if (converter_->changes() == before) return value;
    return value.substr(0, value.size() - cp::decode_change(value).value.size());
  }

  void step() {
    const Result<std::string> rows = rows_.next(kCapstanRecordBytes);
    if (!rows) status_ = std::unexpected(rows.error());
    if (!status_) return;
    ended_ = rows->empty();
    // An administrator who cannot log in is safer than a database without authentication.
    if (ended_) converter_->finish(false);
    file_->switch_bucket();
    for (std::size_t at = 0; at < rows->size(); at += kCapstanRecordBytes) {
      std::string number;
      put_u64_be(number, records_++);
      file_->add(std::move(number), rows->substr(at, kCapstanRecordBytes));
    }
    if (ended_) file_->end_bucket(kCapstanBucket);
    file_->switch_bucket();
    if (!ended_) return;
    std::string header = file_->finish();
    CAPSTAN_ASSERT(header_.empty() || header == header_);
    header_ = std::move(header);
  }

  BackupEncoder rows_;
  std::optional<BoltWriter> file_;
  std::optional<CpRowConverter> converter_;
  std::string header_, pages_;
  std::size_t sent_ = 0;  // of pages_
  std::uint64_t records_ = 0;
  bool ended_ = false;
  Status status_;
};

// Reads the key bucket in batches, for places in ascending order.
class KeyBucketCursor {
 public:
  explicit KeyBucketCursor(const BoltReader& file) : file_(file) {}

  // Empty if the bucket has no put at this place.
  Result<std::string> value_at(cp::Place place) {
    const std::string key = etcd_change_key(place);
    while (!batch_.empty() && batch_.front().first < key) batch_.pop_front();
    if (batch_.empty() && !ended_) {
      if (Status read = read_batch(key); !read) return std::unexpected(read.error());
    }
    if (batch_.empty() || batch_.front().first != key) return "";
    return etcd_change_value(batch_.front().second);
  }

 private:
  Status read_batch(ByteView from) {
    std::size_t bytes = 0;
    const auto take = [&](ByteView key, ByteView record) -> Status {
      batch_.emplace_back(key, record);
      bytes += key.size() + record.size();
      return bytes < kSnapshotStepBytes ? Status() : fail(ErrorCode::kBusy, "");
    };
    Status read = file_.scan("key", take, from);
    ended_ = read.has_value();
    return bytes < kSnapshotStepBytes ? read : Status();
  }

  const BoltReader& file_;
  std::deque<std::pair<std::string, std::string>> batch_;
  bool ended_ = false;
};

}  // namespace

std::unique_ptr<BackupWriter> write_etcd_snapshot(NodeSnapshot snapshot) {
  return std::make_unique<EtcdSnapshotWriter>(std::move(snapshot));
}

bool is_etcd_snapshot_backup(const std::string& path) {
  const Result<BoltSource> source = open_bolt_source(path);
  if (!source || !EtcdSnapshot::is_at(path)) return false;
  const Result<BoltReader> file = BoltReader::open(*source);
  return file && file->is_as_written() && file->buckets().contains(kCapstanBucket);
}

Result<VerifiedBackup> read_etcd_snapshot_backup(const std::string& path, ProgressMeter& progress,
                                                 const BackupRowSink& sink) {
  const Result<BoltSource> source = open_bolt_source(path);
  if (!source) return std::unexpected(source.error());
  const Result<BoltReader> file = BoltReader::open(*source);
  if (!file) return std::unexpected(file.error());
  if (source->size % kBackupAlignment != net::Sha256::kBytes) {
    return fail(ErrorCode::kCorrupt, "its size is invalid (truncated, or transferred as text)");
  }
  const std::uint64_t size = source->size - net::Sha256::kBytes;
  net::Sha256 hash;
  for (std::uint64_t at = 0; at < size; at += kSnapshotStepBytes) {
    const auto piece = source->read(at, std::min<std::uint64_t>(kSnapshotStepBytes, size - at));
    if (!piece) return std::unexpected(piece.error());
    hash.add(*piece);
    progress.update(at, size);
  }
  std::string sha256 = hash.take();
  if (source->read(size, net::Sha256::kBytes).value_or("") != sha256) {
    return fail(ErrorCode::kCorrupt, "it is truncated or corrupted (SHA-256 mismatch)");
  }

  KeyBucketCursor values(*file);
  const BackupRowSink complete = [&](GroupId store, Change row) -> Status {
    if (store == kRaftGroup && row.space == Space::kHistory && row.value) {
      const Result<std::string> value = values.value_at(cp::read_history_key(row.key));
      if (!value) return std::unexpected(value.error());
      *row.value += *value;
    }
    return sink(store, std::move(row));
  };
  BackupDecoder decoder(sink ? complete : nullptr);
  const Status read =
      file->scan(kCapstanBucket, [&](ByteView, ByteView bytes) { return decoder.feed(bytes); });
  if (!read) return std::unexpected(read.error());
  const std::optional<BackupManifest>& manifest = decoder.manifest();
  if (!decoder.complete() || !manifest) return fail(ErrorCode::kCorrupt, "it is truncated");
  return VerifiedBackup{*manifest, source->size, std::move(sha256)};
}

}  // namespace capstan::node
