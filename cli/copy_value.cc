#include "cli/copy_value.h"

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <utility>

#include "cli/copy_stream.h"
#include "core/util/check.h"

namespace capstan::node::redis_copy {
namespace {

constexpr std::int64_t kExpiryRefused = -3;
constexpr std::int64_t kLoadedElementsMax = 128;
constexpr std::uint64_t kLoadedBytesMax = 8 * PageSize::kPageBytes;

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
      {KeyType::kStream, "stream", "XADD"},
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
    set_problem(value, Value::State::kForeign, "a HyperLogLog cannot be read from Capstan");
  }
}

// Runs one pipelined round, and keeps the values for which `receive` returns true.
void exchange(std::vector<Value*>& values, const auto& request, const auto& receive) {
  for (const Value* value : values) request(*value);
  std::vector<Value*> kept;
  for (Value* value : values) {
    if (receive(*value)) kept.push_back(value);
  }
  values = std::move(kept);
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

Status check_field_ttls(Connection& connection, const std::string& key, const Words& pairs) {
  Words fields;
  for (std::size_t i = 0; i < pairs.size(); i += 2) fields.push_back(pairs[i]);
  if (fields.empty()) return {};
  const OwnedReply ttls =
      connection.call({"HPTTL", key, "FIELDS", std::to_string(fields.size())}, fields);
  if (!ttls.is_array()) return ttls.error();
  for (std::size_t i = 0; i < ttls.size(); ++i) {
    if (ttls[i].integer() >= 0) return fail(ErrorCode::kMismatch, "a hash field has its own TTL");
  }
  return {};
}

Status rebuild_by_scan(Server& server, const Value& value, const CommandSink& sink) {
  Connection& connection = server.connection();
  PageSize size;
  std::string cursor = "0";
  do {
    const OwnedReply page = size.fetch(connection, [&] {
      return connection.call({value.type->scan, value.key, cursor, "COUNT", size.text()});
    });
    const Result<Words> words = arguments_of(*value.type, page[1]);
    if (!words) return page.error();
    if (value.type->id == KeyType::kHash && server.has_field_ttls()) {
      if (Status plain = check_field_ttls(connection, value.key, *words); !plain) return plain;
    }
    if (Status taken = emit_elements(value, *words, sink); !taken) return taken;
    cursor = page[0].text();
  } while (cursor != "0");
  return {};
}

Status rebuild_list(Connection& connection, const Value& value, const CommandSink& sink) {
  PageSize size;
  for (std::size_t first = 0;; first += size.count()) {
    const OwnedReply page = size.fetch(connection, [&] {
      return connection.call(
          {"LRANGE", value.key, std::to_string(first), std::to_string(first + size.count() - 1)});
    });
    if (!page.is_array()) return page.error();
    Status taken = emit_elements(value, page.words(), sink);
    if (!taken || page.size() < size.count()) return taken;
  }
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

std::vector<Value> read_values(Server& server, Words keys) {
  Connection& connection = server.connection();
  std::vector<Value> values;
  std::vector<Value*> open;
  values.reserve(keys.size());
  for (std::string& key : keys) open.push_back(&values.emplace_back(Value{std::move(key)}));
  const std::uint64_t limit =
      keys.size() == 1 ? UINT64_MAX : connection.bytes_read() + kLoadedBytesMax;
  const auto load = [&](Value& value, Result<Words> words) {
    if (!words || words->empty() || connection.bytes_read() > limit) return false;
    value.words = *std::move(words);
    value.state = Value::State::kLoaded;
    return true;
  };

  // Most keys are strings, and GET identifies the others.
  const ValueType* const string = find_type("string");
  exchange(
      open,
      [&](const Value& value) {
        connection.send({"GET", value.key});
        request_expiry(server, value.key);
      },
      [&](Value& value) {
        const OwnedReply reply = connection.read();
        value.expiry_ms = read_expiry(server);
        if (value.expiry_ms == kExpiryRefused) {
          set_problem(value, Value::State::kRefused,
                      reply.is_error() ? reply.text() : "the server refuses to report the TTL");
        } else if (value.expiry_ms >= kNoExpiry) {
          value.state = Value::State::kLarge;
          value.type = string;
          if (!reply.is_text()) return true;
          load(value, arguments_of(*string, reply));
        }
        return false;
      });
  const bool field_ttls = server.has_field_ttls();
  exchange(
      open, [&](const Value& value) { connection.send({"TYPE", value.key}); },
      [&](Value& value) {
        set_type(value, connection.read(), server);
        return value.is_readable() && !value.type->read.empty() &&
               !(field_ttls && value.type->id == KeyType::kHash);
      });
  exchange(
      open,
      [&](const Value& value) {
        if (!value.type->length.empty()) connection.send({value.type->length, value.key});
      },
      [&](const Value& value) {
        return value.type->length.empty() || connection.read().integer() <= kLoadedElementsMax;
      });
  exchange(
      open, [&](const Value& value) { request_contents(server, value); },
      [&](Value& value) { return load(value, read_contents(server, *value.type)); });
  return values;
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
  if (value.type->id == KeyType::kStream)
    return rebuild_stream(server.connection(), value.key, counters, sink);
  if (value.type->id == KeyType::kList) return rebuild_list(server.connection(), value, sink);
  if (!value.type->scan.empty()) return rebuild_by_scan(server, value, sink);
  request_contents(server, value);
  const Result<Words> words = read_contents(server, *value.type);
  return words ? emit_elements(value, *words, sink) : std::unexpected(words.error());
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
      add_element(type.id == KeyType::kList ? xxh3({}, count_) : 0, arguments.first(type.width));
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
