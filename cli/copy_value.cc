#include "cli/copy_value.h"

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <utility>

#include "cli/copy_stream.h"
#include "core/util/check.h"
#include "core/util/limits.h"

namespace capstan::node::redis_copy {
namespace {

constexpr std::int64_t kExpiryRefused = -3;
constexpr std::uint64_t kLoadedElementsMax = 128;
constexpr std::uint64_t kLoadedBytesMax = 16 * kPageBytes;
// A page is in the server's memory while a script measures it.
constexpr std::size_t kPageElementsMax = 256;
// A longer string is read and written in parts.
constexpr std::uint64_t kLoadedStringBytesMax = kInputLimitsMax.request_bytes;
constexpr std::uint64_t kStringPartBytes = 1 << 20;
// The replies about a key's type, size and TTL. One of them can be a WRONGTYPE error.
constexpr std::uint64_t kMetadataBytes = 128;
// Bounds the gain of LZF in a list, and that of shared field names in a stream.
constexpr std::uint64_t kCompressionMax = 100;

const ValueType* find_type(ByteView name) {
  static const ValueType types[] = {
      {KeyType::kString, "string", "SET", "GET"},
      {KeyType::kHash, "hash", "HSET", "HGETALL", {}, "HLEN", "HSCAN", 2},
      {KeyType::kList, "list", "RPUSH", "LRANGE", {"0", "-1"}, "LLEN"},
      {KeyType::kSet, "set", "SADD", "SMEMBERS", {}, "SCARD", "SSCAN"},
      {KeyType::kSortedSet,
       "zset",
       "ZADD",
       "ZRANGE",
       {"0", "-1", "WITHSCORES"},
       "ZCARD",
       "ZSCAN",
       2},
      {KeyType::kJson, "ReJSON-RL", "JSON.SET", "JSON.GET", {}, {}, {}, 2},
      {KeyType::kStream, "stream", "XADD", {}, {}, "XLEN"},
  };
  const auto* found = std::ranges::find(types, name, &ValueType::name);
  return found == std::end(types) ? nullptr : found;
}

Result<Words> arguments_of(const ValueType& type, ReplyView reply) {
  if (type.length.empty()) {
    if (!reply.is_text()) return reply.error();
    Words words(type.width - 1, "$");  // the root path of a JSON document
    words.emplace_back(reply.text());
    return words;
  }
  if (!reply.is_array() || reply.size() % type.width != 0) return reply.error();
  Words words = reply.words();
  if (type.id == KeyType::kSortedSet) {
    for (std::size_t i = 0; i < words.size(); i += 2) words[i].swap(words[i + 1]);
  }
  return words;
}

void set_problem(Value& value, Value::State state, ByteView problem) {
  value.state = state;
  value.problem = problem;
}

void set_type(Value& value, ReplyView reply, const Server& server) {
  value.type = find_type(reply.text());
  if (!reply.is_text()) {
    set_problem(value, Value::State::kRefused, reply.error().error().context);
  } else if (reply.text() == "none") {
    value.state = Value::State::kAbsent;
  } else if (value.type == nullptr) {
    set_problem(value, Value::State::kForeign,
                "the type " + std::string(reply.text()) + " cannot be copied");
  } else if (value.type->id == KeyType::kString && server.is_capstan()) {
    set_problem(value, Value::State::kForeign,
                "a HyperLogLog cannot be read from Capstan; " + std::string(kHyperLogLogAdvice));
  }
}

using Selection = std::vector<Value*>;

// Divides the values into batches whose replies fit into a page. `weigh` bounds those of one value.
void for_each_batch(Server& server, const Selection& values, const auto& weigh, const auto& run) {
  for (std::size_t first = 0, end = 0; first < values.size(); first = end) {
    server.reader().refresh();
    const std::uint64_t bytes_max = server.reader().page_bytes();
    for (std::uint64_t bytes = 0; end < values.size(); ++end) {
      bytes += values[end]->key.size() + weigh(*values[end]);
      if (end > first && bytes > bytes_max) break;
    }
    run(std::span(values).subspan(first, end - first));
  }
}

// Pipelines a request for each value, and keeps the values for which `receive` returns true.
void exchange(Server& server, Selection& values, const auto& weigh, const auto& request,
              const auto& receive) {
  Selection kept;
  for_each_batch(server, values, weigh, [&](std::span<Value* const> batch) {
    for (const Value* value : batch) request(*value);
    for (Value* value : batch) {
      if (receive(*value)) kept.push_back(value);
    }
  });
  values = std::move(kept);
}

std::uint64_t metadata_bytes(const Value&) { return kMetadataBytes; }

void request_stored_bytes(Connection& connection, const Value& value) {
  connection.send({"MEMORY", "USAGE", value.key, "SAMPLES", "0"});
}

std::optional<std::uint64_t> read_count(Connection& connection) {
  const OwnedReply reply = connection.read();
  if (!reply.is_integer() || reply.integer() < 0) return std::nullopt;
  return static_cast<std::uint64_t>(reply.integer());
}

// An upper bound for the reply with the whole value. UINT64_MAX if its size is unknown.
std::uint64_t reply_bound(Server& server, const Value& value,
                          std::optional<std::uint64_t> stored_bytes) {
  constexpr std::uint64_t kFramingBytes = 48;  // of an element, with a score or a packed integer
  if (value.type->id == KeyType::kString) return value.length + kFramingBytes;
  // Old releases of Capstan lack MEMORY USAGE. They limit each reply themselves.
  if (!stored_bytes)
    return server.is_capstan() && value.length <= kLoadedElementsMax ? kCommandBytes : UINT64_MAX;
  // The first and the last element of a list are never compressed.
  const bool is_compressed =
      value.type->id == KeyType::kStream ||
      (value.type->id == KeyType::kList && value.length > 2 && server.may_compress_lists());
  return *stored_bytes * (is_compressed ? kCompressionMax : 1) + kFramingBytes * (value.length + 1);
}

// Sets the expiry times and the lengths of strings. Returns the other keys that exist.
Selection identify_strings(Server& server, Selection values) {
  Connection& connection = server.connection();
  const ValueType* const string = find_type("string");
  exchange(
      server, values, metadata_bytes,
      [&](const Value& value) {
        connection.send({"STRLEN", value.key});
        request_expiry(server, value.key);
      },
      [&](Value& value) {
        const OwnedReply length = connection.read();
        value.expiry_ms = read_expiry(server);
        // Capstan answers ERR for a HyperLogLog.
        const bool refused = length.is_error() && !length.is_error("WRONGTYPE") &&
                             !(server.is_capstan() && length.is_error("ERR"));
        if (refused || value.expiry_ms == kExpiryRefused) {
          set_problem(value, Value::State::kRefused,
                      refused ? length.text() : "the server refuses to report the TTL");
        } else if (value.expiry_ms >= kNoExpiry) {
          value.state = Value::State::kLarge;
          value.type = string;
          value.length = static_cast<std::uint64_t>(std::max<std::int64_t>(length.integer(), 0));
          return !length.is_integer();
        }
        return false;
      });
  return values;
}

void measure_collections(Server& server, Selection values) {
  Connection& connection = server.connection();
  exchange(
      server, values, metadata_bytes,
      [&](const Value& value) { connection.send({"TYPE", value.key}); },
      [&](Value& value) {
        set_type(value, connection.read(), server);
        return value.is_readable() && value.type->id != KeyType::kString;
      });
  // MEMORY USAGE visits every element, so it would block the server for a large collection.
  exchange(
      server, values, metadata_bytes,
      [&](const Value& value) {
        if (!value.type->length.empty()) connection.send({value.type->length, value.key});
      },
      [&](Value& value) {
        value.length = value.type->length.empty() ? 1 : read_count(connection).value_or(0);
        return value.length <= kLoadedElementsMax;
      });
  exchange(
      server, values, metadata_bytes,
      [&](const Value& value) { request_stored_bytes(connection, value); },
      [&](Value& value) {
        value.stored_bytes = read_count(connection);
        return false;
      });
}

void request_field_ttls(Connection& connection, const std::string& key, const Words& pairs) {
  Words fields;
  for (std::size_t i = 0; i < pairs.size(); i += 2) fields.push_back(pairs[i]);
  connection.send({"HPTTL", key, "FIELDS", std::to_string(fields.size())}, fields);
}

Status read_field_ttls(Connection& connection) {
  const OwnedReply ttls = connection.read();
  if (!ttls.is_array()) return ttls.error();
  for (std::size_t i = 0; i < ttls.size(); ++i) {
    if (ttls[i].integer() >= 0) return fail(ErrorCode::kMismatch, "a hash field has its own TTL");
  }
  return {};
}

// A refused MGET leaves the strings as they are.
void load_strings(Connection& connection, std::span<Value* const> strings) {
  std::vector<ByteView> command{"MGET"};
  for (const Value* value : strings) command.push_back(value->key);
  connection.send_views(command);
  const OwnedReply texts = connection.read();
  for (std::size_t i = 0; i < strings.size(); ++i) {
    if (!texts[i].is_text()) continue;
    strings[i]->words.emplace_back(texts[i].text());
    strings[i]->state = Value::State::kLoaded;
  }
}

void load_small_values(Server& server, std::vector<Value>& values, std::uint64_t bytes_max) {
  const auto weigh = [&](const Value& value) {
    return reply_bound(server, value, value.stored_bytes);
  };
  Selection small, strings;
  for (Value& value : values) {
    if (!value.is_readable() || value.type->read.empty()) continue;
    const std::uint64_t bytes = weigh(value);
    const std::uint64_t stored = value.stored_bytes.value_or(value.length);
    if (bytes > server.reader().page_bytes() || stored > std::min(bytes_max, 2 * kCommandBytes))
      continue;
    bytes_max -= stored;
    small.push_back(&value);
    if (value.type->id == KeyType::kString) strings.push_back(&value);
  }
  Connection& connection = server.connection();
  // The keys of a Redis Cluster have different slots.
  if (strings.size() > 1 && !server.is_sharded()) {
    for_each_batch(server, strings, weigh, [&](auto batch) { load_strings(connection, batch); });
    std::erase_if(small, [](const Value* value) { return value->state == Value::State::kLoaded; });
  }
  // The stored size understates a compressed list.
  const std::uint64_t discard_from = connection.bytes_read() + kLoadedBytesMax;
  const bool field_ttls = server.may_have_field_ttls();
  exchange(
      server, small, weigh, [&](const Value& value) { request_contents(server, value); },
      [&](Value& value) {
        Result<Words> words = read_contents(server, *value.type);
        if (!words || words->empty() || connection.bytes_read() > discard_from) return false;
        value.words = *std::move(words);
        value.state = Value::State::kLoaded;
        return field_ttls && value.type->id == KeyType::kHash;
      });
  exchange(
      server, small, weigh,
      [&](const Value& value) { request_field_ttls(connection, value.key, value.words); },
      [&](Value& value) {
        if (read_field_ttls(connection)) return false;
        value.words.clear();  // rebuild() gives the reason
        value.state = Value::State::kLarge;
        return false;
      });
}

// Returns fewer bytes only if the string ends before.
Result<std::string> read_range(Server& server, const std::string& key, std::uint64_t offset,
                               std::uint64_t length) {
  std::string text;
  while (text.size() < length) {
    server.reader().refresh();
    const std::uint64_t first = offset + text.size();
    const std::uint64_t bytes = std::min(length - text.size(), server.reader().page_bytes());
    const OwnedReply part = server.connection().call(
        {"GETRANGE", key, std::to_string(first), std::to_string(first + bytes - 1)});
    if (!part.is_text()) return part.error();
    text += part.text();
    if (part.text().size() < bytes) break;
  }
  return text;
}

Result<std::string> read_string(Server& server, const Value& value) {
  if (value.length > server.reader().reply_bytes()) {
    Result<std::string> text = read_range(server, value.key, 0, value.length);
    if (!text || text->size() == value.length) return text;
    return fail(ErrorCode::kInvalid, "the value changed while it was read");
  }
  const OwnedReply reply = server.connection().call({"GET", value.key});
  if (!reply.is_text()) return reply.error();
  return std::string(reply.text());
}

Status rebuild_string(Server& server, const Value& value, const CommandSink& sink) {
  if (Status fits = server.reader().check_element(value.length); !fits) return fits;
  for (std::uint64_t offset = 0; offset < value.length; offset += kStringPartBytes) {
    const Result<std::string> part = read_range(server, value.key, offset, kStringPartBytes);
    if (!part) return std::unexpected(part.error());
    if (part->empty()) break;
    if (Status taken = sink(offset == 0 ? "SET" : "APPEND", {&*part, 1}); !taken) return taken;
  }
  return {};
}

// Capstan counts the key once for each element that a command writes.
Status emit_elements(const Value& value, std::span<const std::string> words,
                     const CommandSink& sink) {
  while (!words.empty()) {
    std::size_t count = 0;
    for (std::size_t bytes = 0; count < words.size(); count += value.type->width) {
      bytes += value.key.size();
      for (const std::string& word : words.subspan(count, value.type->width)) bytes += word.size();
      if (count > 0 && bytes > kCommandBytes) break;
    }
    if (Status taken = sink(value.type->write, words.first(count)); !taken) return taken;
    words = words.subspan(count);
  }
  return {};
}

Status rebuild_by_scan(Server& server, const Value& value, Pager& pager, const CommandSink& sink) {
  std::string cursor = "0";
  do {
    const Result<OwnedReply> page = pager.next([&](std::size_t count) {
      return Words{std::string(value.type->scan), value.key, cursor, "COUNT",
                   std::to_string(count)};
    });
    if (!page) return std::unexpected(page.error());
    const Result<Words> words = arguments_of(*value.type, (*page)[1]);
    if (!words) return page->error();
    if (value.type->id == KeyType::kHash && server.may_have_field_ttls() && !words->empty()) {
      request_field_ttls(server.connection(), value.key, *words);
      if (Status plain = read_field_ttls(server.connection()); !plain) return plain;
    }
    if (Status taken = emit_elements(value, *words, sink); !taken) return taken;
    cursor = (*page)[0].text();
  } while (cursor != "0");
  return {};
}

Status rebuild_list(const Value& value, Pager& pager, const CommandSink& sink) {
  for (std::size_t first = 0;; first += pager.count()) {
    const Result<OwnedReply> page = pager.next([&](std::size_t count) {
      return Words{"LRANGE", value.key, std::to_string(first), std::to_string(first + count - 1)};
    });
    if (!page) return std::unexpected(page.error());
    if (!page->is_array()) return page->error();
    Status taken = emit_elements(value, page->words(), sink);
    if (!taken || page->size() < pager.count()) return taken;
  }
}

Status rebuild_document(Server& server, const Value& value, const CommandSink& sink) {
  const Result<OwnedReply> reply =
      server.reader().read(&value.key, {std::string(value.type->read), value.key}, false);
  if (!reply) return std::unexpected(reply.error());
  const Result<Words> words = arguments_of(*value.type, *reply);
  return words ? emit_elements(value, *words, sink) : std::unexpected(words.error());
}

std::string canonical_json(const std::string& text) {
  constexpr int kDepthMax = 1'000;  // dump() is recursive
  bool too_deep = false;
  const auto keep = [&](int depth, auto, const auto&) { return !(too_deep |= depth > kDepthMax); };
  const auto document = nlohmann::json::parse(text, keep, false);
  return too_deep || document.is_discarded() ? text : document.dump();
}

}  // namespace

std::size_t Value::bytes() const {
  std::size_t sum = 0;
  for (const std::string& word : words) sum += key.size() + word.size();
  return sum;
}

ByteView longest_member(const ValueType& type, std::span<const std::string> arguments) {
  ByteView longest;
  if (type.scan.empty()) return longest;
  for (std::size_t i = type.id == KeyType::kSortedSet ? 1 : 0; i < arguments.size();
       i += type.width) {
    if (arguments[i].size() > longest.size()) longest = arguments[i];
  }
  return longest;
}

std::vector<Value> read_values(Server& server, Words keys, std::uint64_t bytes_max) {
  std::vector<Value> values;
  Selection all;
  values.reserve(keys.size());
  for (std::string& key : keys) all.push_back(&values.emplace_back(Value{std::move(key)}));
  // Most keys are strings, and STRLEN identifies the others.
  measure_collections(server, identify_strings(server, std::move(all)));
  load_small_values(server, values, bytes_max);
  return values;
}

Value read_value(Server& server, const std::string& key) {
  Value value = std::move(read_values(server, {key}, kPageBytes).front());
  if (value.state != Value::State::kLarge || value.type->id != KeyType::kString ||
      value.length > kLoadedStringBytesMax) {
    return value;
  }
  if (Result<std::string> text = read_string(server, value)) {
    value.words.push_back(*std::move(text));
    value.state = Value::State::kLoaded;
  } else {
    set_problem(value, Value::State::kRefused, text.error().context);
  }
  return value;
}

Result<Pager> element_pager(Server& server, const Value& value) {
  constexpr std::size_t kMeasuredFirstCount = 32;
  // A field and its value form one element, and the allocator rounds both up.
  constexpr std::uint64_t kStoredBytesPerByteMax = 3;
  Reader& reader = server.reader();
  const bool measures = reader.has_scripts();
  std::optional<std::uint64_t> stored = value.stored_bytes;
  if (!stored && !measures && !server.is_capstan()) {
    request_stored_bytes(server.connection(), value);
    stored = read_count(server.connection());
  }
  // The size of a stream includes its groups and deleted entries.
  const std::uint64_t average = value.type->id == KeyType::kStream
                                    ? 0
                                    : stored.value_or(0) / std::max<std::uint64_t>(value.length, 1);
  if (const Status fits = reader.check_element(average / kStoredBytesPerByteMax); !fits)
    return std::unexpected(fits.error());
  if (measures) return Pager(reader, &value.key, {kPageElementsMax, kMeasuredFirstCount});

  const bool fits =
      !reader.can_evict() || reply_bound(server, value, stored) <= reader.reply_bytes();
  const std::optional<std::int64_t> free = reader.free_bytes();
  if (free && std::cmp_greater(average, *free) && reader.has_other_clients()) {
    return fail(ErrorCode::kTooLarge,
                "an element exceeds the free memory, so reading it could evict keys; permit "
                "EVAL_RO, raise maxmemory or disconnect the other clients");
  }
  return Pager(reader, &value.key, {fits ? kPageElementsMax : 1, 1});
}

void request_expiry(Server& server, ByteView key) {
  server.connection().send({server.has_redis_7() ? "PEXPIRETIME" : "PTTL", key});
}

std::int64_t read_expiry(Server& server) {
  const OwnedReply reply = server.connection().read();
  if (!reply.is_integer()) return kExpiryRefused;
  if (server.has_redis_7() || reply.integer() < 0) return reply.integer();
  const std::int64_t now_ms = net::Loop::clock().wall / kMillisecond;
  return now_ms + std::min(reply.integer(), INT64_MAX - now_ms);
}

void request_contents(Server& server, const Value& value) {
  server.connection().send({value.type->read, value.key}, value.type->read_arguments);
}

Result<Words> read_contents(Server& server, const ValueType& type) {
  return arguments_of(type, server.connection().read());
}

Status rebuild(Server& server, const Value& value, bool counters, const CommandSink& sink) {
  CAPSTAN_ASSERT(value.is_readable());
  if (value.state == Value::State::kLoaded) return emit_elements(value, value.words, sink);
  if (value.type->id == KeyType::kString) return rebuild_string(server, value, sink);
  Result<Pager> pager = element_pager(server, value);
  if (!pager) return std::unexpected(pager.error());
  if (value.type->id == KeyType::kStream)
    return rebuild_stream(server.reader(), value.key, *pager, counters, sink);
  if (value.type->id == KeyType::kList) return rebuild_list(value, *pager, sink);
  if (!value.type->scan.empty()) return rebuild_by_scan(server, value, *pager, sink);
  return rebuild_document(server, value, sink);
}

void Digest::add(const ValueType& type, ByteView name, std::span<const std::string> arguments) {
  const auto add_element = [this](std::uint64_t seed, std::span<const std::string> words) {
    Hash128 hash{seed, 0};
    for (const std::string& word : words) hash = xxh3_128(word, hash.low);
    sum_ = {sum_.low + hash.low, sum_.high + hash.high};
    ++count_;
  };
  if (type.id == KeyType::kStream)
    return add_element(xxh3(name), without_idle_time(name, arguments));
  if (type.id == KeyType::kJson) return add_element(0, Words{canonical_json(arguments.back())});
  for (; !arguments.empty(); arguments = arguments.subspan(type.width)) {
    if (type.id == KeyType::kSortedSet) {
      const double score = std::strtod(arguments[0].c_str(), nullptr) + 0.0;  // -0 becomes 0
      add_element(xxh3({}, std::bit_cast<std::uint64_t>(score)), arguments.subspan(1, 1));
    } else {
      const bool is_ordered = type.id == KeyType::kList || type.id == KeyType::kString;
      add_element(is_ordered ? xxh3({}, count_) : 0, arguments.first(type.width));
    }
  }
}

bool same_contents(const Value& loaded, const Words& words) {
  if (loaded.words == words) return true;
  Digest own, other;
  own.add(*loaded.type, loaded.type->write, loaded.words);
  other.add(*loaded.type, loaded.type->write, words);
  return own == other;
}

}  // namespace capstan::node::redis_copy
