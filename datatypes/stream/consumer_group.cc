#include "datatypes/stream/consumer_group.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"

namespace capstan::stream {
namespace {

std::string encode_pair(std::int64_t first, std::int64_t second) {
  std::string out;
  put_varint(out, static_cast<std::uint64_t>(first));
  put_varint(out, static_cast<std::uint64_t>(second));
  return out;
}

std::int64_t read_number(Reader& in) { return static_cast<std::int64_t>(in.varint()); }

// The prefix ends with a letter.
std::vector<std::string> suffixes_of(const DataStore& store, const std::string& prefix) {
  std::vector<std::string> found;
  store.names(prefix, end_of_collection(prefix), [&](ByteView name) {
    found.emplace_back(name.substr(prefix.size()));
    return true;
  });
  return found;
}

}  // namespace

ConsumerGroup::ConsumerGroup(Stream& stream, const std::string& name)
    : stream_(stream),
      store_(stream.store()),
      row_(stream.row('g' + name)),
      prefix_(stream.row("h")) {
  put_bytes(prefix_, name);
  const std::optional<std::string> stored = store_.get(row_);
  if (!stored) return;
  exists_ = true;
  Reader in(*stored);
  last_ = Id::read(in);
  if (const std::int64_t read = read_number(in); read >= 0) read_ = read;
  pending_ = read_number(in);
  CAPSTAN_ASSERT(in.done());
}

std::vector<std::string> ConsumerGroup::names(const Stream& stream) {
  return suffixes_of(stream.store(), stream.row("g"));
}

std::optional<std::int64_t> ConsumerGroup::lag() const {
  if (stream_.state().added == 0) return 0;
  const auto read = read_ && !stream_.has_gap_from(last_) ? read_ : stream_.position_of(last_);
  return read ? std::optional(stream_.state().added - *read) : std::nullopt;
}

void ConsumerGroup::set_position(Id last, std::optional<std::int64_t> entries_read) {
  CAPSTAN_ASSERT(stream_.exists() && pending_ >= 0);
  exists_ = true;
  last_ = last;
  read_ = entries_read;
  store_.put(row_, last_.bytes() + encode_pair(read_.value_or(-1), pending_));
}

std::vector<Id> ConsumerGroup::advance(std::size_t limit) {
  std::vector<Id> ids = stream_.ids(Range::after(last_), limit);
  for (const Id id : ids) {
    read_ = read_ && !stream_.has_gap_from(id) ? std::min(*read_, INT64_MAX - 1) + 1
                                               : stream_.position_of(id);
  }
  if (!ids.empty()) set_position(ids.back(), read_);
  return ids;
}

void ConsumerGroup::destroy() {
  for (const char part : {'c', 'p', 'q'}) {
    const std::string prefix = prefix_ + part;
    for (const std::string& suffix : suffixes_of(store_, prefix)) store_.erase(prefix + suffix);
  }
  store_.erase(row_);
  exists_ = false;
}

std::vector<std::string> ConsumerGroup::consumers() const {
  return suffixes_of(store_, prefix_ + 'c');
}

std::optional<ConsumerGroup::Consumer> ConsumerGroup::consumer(const std::string& name) const {
  const std::optional<std::string> stored = store_.get(prefix_ + 'c' + name);
  if (!stored) return std::nullopt;
  Reader in(*stored);
  return Consumer{read_number(in), read_number(in)};
}

void ConsumerGroup::save_consumer(const std::string& name, const Consumer& consumer) {
  CAPSTAN_ASSERT(exists_ && consumer.pending >= 0);
  store_.put(prefix_ + 'c' + name, encode_pair(consumer.seen_at, consumer.pending));
}

void ConsumerGroup::touch(const std::string& name) {
  const std::optional<Consumer> known = consumer(name);
  const data::EventScope scope(store_, known ? "" : "xgroup-createconsumer");
  save_consumer(name, {stream_.now(), known ? known->pending : 0});
}

std::size_t ConsumerGroup::remove_consumer(const std::string& name) {
  if (!consumer(name)) return 0;
  const std::vector<Id> ids = pending(&name, {}, kAll);
  for (const Id id : ids) acknowledge(id);
  store_.erase(prefix_ + 'c' + name);
  return ids.size();
}

std::string ConsumerGroup::pending_prefix(const std::string* owner) const {
  std::string prefix = prefix_ + (owner == nullptr ? 'p' : 'q');
  if (owner != nullptr) put_bytes(prefix, *owner);
  return prefix;
}

std::vector<Id> ConsumerGroup::pending(const std::string* owner, Range range, std::size_t limit,
                                       bool backwards) const {
  return stream_.ids_under(pending_prefix(owner), range, limit, backwards);
}

std::optional<ConsumerGroup::Delivery> ConsumerGroup::delivery(Id id) const {
  const std::optional<std::string> stored = store_.get(pending_prefix(nullptr) + id.bytes());
  if (!stored) return std::nullopt;
  Reader in(*stored);
  return Delivery{std::string(in.bytes()), read_number(in), read_number(in)};
}

void ConsumerGroup::count_pending(const std::string& owner, int change) {
  const std::optional<Consumer> known = consumer(owner);
  CAPSTAN_ASSERT(known.has_value());
  save_consumer(owner, {known->seen_at, known->pending + change});
  pending_ += change;
  set_position(last_, read_);
}

void ConsumerGroup::deliver(Id id, const Delivery& delivery) {
  acknowledge(id);
  std::string value;
  put_bytes(value, delivery.consumer);
  store_.put(pending_prefix(nullptr) + id.bytes(),
             value + encode_pair(delivery.time, delivery.count));
  store_.put(pending_prefix(&delivery.consumer) + id.bytes(), "");
  count_pending(delivery.consumer, 1);
}

bool ConsumerGroup::acknowledge(Id id) {
  const std::optional<Delivery> found = delivery(id);
  if (!found) return false;
  store_.erase(pending_prefix(nullptr) + id.bytes());
  store_.erase(pending_prefix(&found->consumer) + id.bytes());
  count_pending(found->consumer, -1);
  return true;
}

}  // namespace capstan::stream
