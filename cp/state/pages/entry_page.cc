#include "cp/state/pages/entry_page.h"

#include <algorithm>
#include <cstring>
#include <span>

#include "core/util/check.h"
#include "core/util/concat.h"

namespace capstan::cp {
namespace {

std::size_t entry_field_size(ByteView field) {
  std::size_t size = field.size() + 1;
  for (std::size_t length = field.size(); length >= 0x80; length >>= 7) ++size;
  return size;
}

char* write_entry_field(char* out, ByteView field) {
  std::size_t length = field.size();
  for (; length >= 0x80; length >>= 7) *out++ = static_cast<char>(length | 0x80);
  *out++ = static_cast<char>(length);
  return out + field.copy(out, field.size());
}

}  // namespace

void EntryPage::assign(ByteView bytes) {
  constexpr std::size_t kSpareBytes = 128, kUsualEntriesMax = 64;
  bytes_.clear();
  starts_.clear();
  if (bytes.empty()) return;
  if (bytes_.capacity() < bytes.size()) bytes_.reserve(bytes.size() + kSpareBytes);
  append_all(bytes_, bytes);
  starts_.reserve(kUsualEntriesMax);
  // The zero byte behind the copy ends any length.
  const char *at = bytes_.data(), *const end = at + bytes_.size();
  while (at < end) {
    starts_.push_back(static_cast<std::uint32_t>(at - bytes_.data()));
    at = field_at(at).end();
    CAPSTAN_ASSERT(at < end);
    at = field_at(at).end();
  }
  CAPSTAN_ASSERT(at == end);
}

std::size_t EntryPage::lower_bound(ByteView name, std::size_t first) const {
  for (std::size_t end = size(); first < end;) {
    const std::size_t middle = (first + end) / 2;
    if (this->name(middle) < name) {
      first = middle + 1;
    } else {
      end = middle;
    }
  }
  return first;
}

char* EntryPage::resize(std::size_t begin, std::size_t end, std::size_t size, std::size_t next) {
  if (size == end - begin) return &bytes_[begin];
  const std::size_t tail = bytes_.size() - end, total = begin + size + tail;
  bytes_.resize_and_overwrite(std::max(total, bytes_.size()), [&](char* data, std::size_t) {
    std::memmove(data + begin + size, data + end, tail);
    return total;
  });
  const auto shift = static_cast<std::uint32_t>(begin + size - end);  // wraps around if negative
  for (std::uint32_t& start : std::span(starts_).subspan(next)) start += shift;
  return &bytes_[begin];
}

void EntryPage::insert(std::size_t at, ByteView name, ByteView value) {
  const std::size_t begin = bytes_before(at);
  char* out = resize(begin, begin, entry_field_size(name) + entry_field_size(value), at);
  write_entry_field(write_entry_field(out, name), value);
  starts_.insert(starts_.begin() + static_cast<std::ptrdiff_t>(at),
                 static_cast<std::uint32_t>(begin));
}

void EntryPage::set_value(std::size_t at, ByteView value) {
  const std::size_t begin = starts_[at] + entry_field_size(name(at));
  write_entry_field(resize(begin, bytes_before(at + 1), entry_field_size(value), at + 1), value);
}

void EntryPage::set_name(std::size_t at, ByteView name) {
  const std::size_t end = starts_[at] + entry_field_size(this->name(at));
  write_entry_field(resize(starts_[at], end, entry_field_size(name), at + 1), name);
}

void EntryPage::erase(std::size_t at) {
  resize(starts_[at], bytes_before(at + 1), 0, at + 1);
  starts_.erase(starts_.begin() + static_cast<std::ptrdiff_t>(at));
}

void EntryPage::append(const EntryPage& other) {
  const auto shift = static_cast<std::uint32_t>(bytes_.size());
  for (const std::uint32_t start : other.starts_) starts_.push_back(start + shift);
  bytes_ += other.bytes_;
}

EntryPage EntryPage::split_off(std::size_t at) {
  EntryPage rest;
  rest.assign(bytes().substr(bytes_before(at)));
  bytes_.resize(bytes_before(at));
  starts_.resize(at);
  return rest;
}

}  // namespace capstan::cp
