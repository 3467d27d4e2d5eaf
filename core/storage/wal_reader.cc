#include "core/storage/wal_reader.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "core/storage/wal_state.h"

namespace capstan {

Result<std::vector<RecoveredRecord>> WalReader::read(std::uint64_t position,
                                                     std::size_t bytes_max) {
  std::vector<RecoveredRecord> out;
  Status status;
  const auto take = [&](const wal::Group& group) {
    Result<std::vector<RecoveredRecord>> records = wal::records_of(group);
    if (!records) {
      status = std::unexpected(records.error());
      return false;
    }
    std::ranges::move(*records, std::back_inserter(out));
    return true;
  };
  while (out.empty()) {
    const bool here = file_ != nullptr && next_ == position;
    if (!here) {
      // A release can rename the segment after the directory was listed. It does so only once.
      Result<bool> there = seek(position);
      if (there && !*there) there = seek(position);
      if (!there) return std::unexpected(there.error());
      if (!*there) break;
    }
    const Result<bool> passed = pass(bytes_max, take);
    if (!passed) return std::unexpected(passed.error());
    if (!status) return std::unexpected(status.error());
    if (*passed) {
      position = next_;  // there may be seals only
    } else if (here) {
      file_ = nullptr;  // the segment ends here, and the log goes on in the next, if at all
    } else {
      break;
    }
  }
  return out;
}

Result<bool> WalReader::seek(std::uint64_t position) {
  file_ = nullptr;
  const Result<std::vector<std::string>> names = directory_.list();
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    if (!Wal::State::segment_number(name) && !Wal::State::past_number(name)) continue;
    Result<std::unique_ptr<File>> file = directory_.open(name);
    if (!file && file.error().code == ErrorCode::kNotFound) continue;  // renamed meanwhile
    if (!file) return std::unexpected(file.error());
    const Result<std::string> sector = (*file)->read(0, wal::kSector);
    if (!sector) return std::unexpected(sector.error());
    const Result<wal::SegmentHeader> header = wal::decode_segment_header(*sector);
    if (!header || header->first_group > position) continue;
    if (file_ != nullptr && header->first_group < next_) continue;
    file_ = *std::move(file);
    salt_ = header->salt;
    end_ = header->segment_bytes - wal::kPage;
    offset_ = wal::kPage;
    next_ = header->first_group;
  }
  while (file_ != nullptr && next_ < position) {
    const Result<bool> passed =
        pass(kFillSlice, [&](const wal::Group& group) { return group.number < position; });
    if (!passed) return std::unexpected(passed.error());
    if (!*passed) file_ = nullptr;
  }
  return file_ != nullptr;
}

Result<bool> WalReader::pass(std::size_t bytes,
                             const std::function<bool(const wal::Group&)>& take) {
  const std::uint64_t before = next_;
  for (std::size_t size = std::max(bytes, wal::kPage); next_ == before;) {
    const Result<std::string> image = file_->read(
        offset_, static_cast<std::size_t>(std::min<std::uint64_t>(size, end_ - offset_)));
    if (!image) return std::unexpected(image.error());
    std::size_t at = 0;
    wal::Found found = wal::group_at(*image, at, salt_);
    for (; found.whole && found.header->number == next_; found = wal::group_at(*image, at, salt_)) {
      if (!take(*found.header)) break;
      at += found.header->sectors_bytes;
      ++next_;
    }
    offset_ += at;
    // One that is larger than what was read at once; anything else that is not whole is no group.
    const bool larger = found.header && found.header->sectors_bytes > image->size() - at;
    if (next_ != before || !larger || found.header->sectors_bytes <= size) break;
    size = found.header->sectors_bytes;
  }
  return next_ != before;
}

}  // namespace capstan
