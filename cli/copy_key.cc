#include "cli/copy_key.h"

#include <cstdlib>
#include <utility>

#include "core/util/limits.h"
#include "net/resp/resp_commands.h"

namespace capstan::node::redis_copy {
namespace {

constexpr std::size_t kPipelineCommands = 2'000;

// The magic, the encoding and three unused bytes begin a header of 16 bytes.
bool is_redis_hyperloglog(ByteView text) {
  return text.size() >= 16 && text.starts_with("HYLL") && (text[4] == 0 || text[4] == 1) &&
         text.substr(5, 3) == ByteView("\0\0\0", 3);
}

bool allows(const KeyspaceRule& keyspace, KeyType type) {
  return keyspace.takes().none() || keyspace.takes().test(static_cast<std::size_t>(type));
}

std::size_t total_size(std::span<const std::string> words) {
  std::size_t sum = 0;
  for (const std::string& word : words) sum += word.size();
  return sum;
}

class KeyCopy {
 public:
  KeyCopy(const Task& task, const Value& value)
      : task_(task), target_(task.target.connection()), value_(value) {}

  KeyResult run() {
    if (value_.state == Value::State::kAbsent) return {Verdict::kDisappeared};
    if (value_.state == Value::State::kForeign) return {Verdict::kUnsupported, value_.problem};
    if (value_.state == Value::State::kRefused)
      return {Verdict::kFailed, "source: " + value_.problem};
    if (is_unfinished(value_)) return {Verdict::kFailed, "the source has an unfinished copy"};
    if (const Status read = survey(); !read) {
      if (read.error().code == ErrorCode::kMismatch)
        return {Verdict::kUnsupported, read.error().context};
      return {Verdict::kFailed, "source: " + read.error().context};
    }
    if (digest_ == Digest()) return {Verdict::kDisappeared};
    if (std::optional<KeyResult> result = examine_target()) return *std::move(result);
    if (const Status accepted = rehearse(); !accepted)
      return {Verdict::kUnsupported, accepted.error().context};
    if (task_.action == Action::kDryRun) return {Verdict::kCopied};

    const Status written = write(), verified = written ? finish() : written;
    if (verified) return {Verdict::kCopied};
    request_expiry(task_.target, value_.key);
    if (task_.same_expiry(read_expiry(task_.target), kUnfinishedExpiryMs) || written) {
      target_.call({"DEL", value_.key});
    }
    return {Verdict::kFailed, verified.error().context};
  }

 private:
  bool is_unfinished(const Value& value) const {
    return task_.same_expiry(value.expiry_ms, kUnfinishedExpiryMs);
  }

  // A single SET is atomic. A mark would only lower the size limits.
  bool needs_mark() const {
    return value_.type->id != KeyType::kString || value_.state != Value::State::kLoaded ||
           needs_increment(task_, value_);
  }
  bool expires() const { return value_.expiry_ms != kNoExpiry; }

  // The value is read once before the first write, so that a limit leaves the target unchanged.
  Status survey() {
    return rebuild(task_.source, value_, task_.has_redis_7(),
                   [this](ByteView name, auto arguments) {
                     digest_.add(*value_.type, name, arguments);
                     if (name == "XNACK") release_.assign(arguments.begin(), arguments.end());
                     const ByteView member = longest_member(*value_.type, arguments);
                     if (member.size() > longest_member_.size()) longest_member_ = member;
                     if (const std::size_t bytes = name.size() + total_size(arguments);
                         bytes > largest_bytes_) {
                       largest_bytes_ = bytes;
                       largest_name_ = name;
                       largest_arguments_.assign(arguments.begin(), arguments.end());
                     }
                     return Status();
                   });
  }

  Status compare_contents(const Value& other) {
    if (!other.is_readable() || other.type != value_.type)
      return fail(ErrorCode::kMismatch, "the target has another type");
    Digest digest;
    Status read =
        rebuild(task_.target, other, task_.has_redis_7(), [&](ByteView name, auto arguments) {
          digest.add(*other.type, name, arguments);
          return Status();
        });
    if (read && digest != digest_)
      return fail(ErrorCode::kMismatch, "the target has another value");
    return read;
  }

  // Returns nullopt if the key is to be written.
  std::optional<KeyResult> examine_target() {
    constexpr std::size_t kExpiryBytes = 32;  // the other words of begin_key()
    const std::size_t bytes = largest_bytes_ + (needs_mark() ? 3 : 1) * value_.key.size() +
                              (needs_mark() || expires() ? kExpiryBytes : 0);
    std::size_t longest = 0;
    for (const std::string& word : largest_arguments_) longest = std::max(longest, word.size());
    if (auto obstacle = find_obstacle(task_, value_, bytes, longest)) {
      return KeyResult{Verdict::kUnsupported, *std::move(obstacle)};
    }
    const Value other = read_value(task_.target, value_.key);
    const bool verifies = task_.action == Action::kVerify;
    if (other.state == Value::State::kRefused)
      return KeyResult{Verdict::kUnsupported, other.problem};
    if (other.state == Value::State::kAbsent || is_unfinished(other)) {
      if (!verifies) return std::nullopt;
      return KeyResult{Verdict::kMissing, is_unfinished(other) ? "the copy is unfinished"
                                                               : "the target lacks the key"};
    }
    const Status same = compare_contents(other);
    if (same && task_.same_expiry(value_.expiry_ms, other.expiry_ms))
      return KeyResult{Verdict::kEqual};
    if (task_.replace && !verifies) return std::nullopt;
    return KeyResult{Verdict::kDifferent,
                     same ? "the target has another TTL" : same.error().context};
  }

  void send(ByteView name, std::span<const std::string> arguments) {
    if (const std::size_t space = name.find(' '); space != ByteView::npos) {
      target_.send({name.substr(0, space), name.substr(space + 1), value_.key}, arguments);
    } else {
      target_.send({needs_increment(task_, value_) ? "INCRBY" : name, value_.key}, arguments);
    }
  }

  // `end` is EXEC or DISCARD. After a refused MULTI the commands would run, so it is awaited.
  Status begin_key(ByteView name, std::span<const std::string> arguments, ByteView end) {
    if (const OwnedReply multi = target_.call({"MULTI"}); multi.is_error()) return multi.error();
    if (needs_mark()) {
      target_.send({"DEL", value_.key});
      send(name, arguments);
      target_.send({"PEXPIREAT", value_.key, std::to_string(kUnfinishedExpiryMs)});
    } else if (expires()) {
      target_.send({"SET", value_.key, arguments[0], "PXAT", std::to_string(value_.expiry_ms)});
    } else {
      send(name, arguments);
    }
    target_.send({end});
    return target_.acknowledge(target_.outstanding());
  }

  // A server checks the name and the size of a command when it queues it. Capstan checks the size
  // of a stored name only when it runs the command, but also in a read.
  Status rehearse() {
    if (task_.target.is_capstan() && (needs_mark() || expires())) {
      const OwnedReply probe = target_.call({"SISMEMBER", value_.key, longest_member_});
      if (probe.is_error("ERR")) return probe.error();
    }
    // A stream entry is stored as one value, which has the limit of one argument.
    if (task_.target.is_capstan() && largest_name_ == "XADD" && largest_bytes_ > kCommandBytes) {
      constexpr std::size_t kLengthBytes = 3;
      const std::string entry(largest_bytes_ + kLengthBytes * largest_arguments_.size(), ' ');
      const OwnedReply probe = target_.call({"ECHO", entry});
      if (probe.is_error("ERR")) return probe.error();
    }
    if (!release_.empty() && !begin_key("XNACK", release_, "DISCARD")) {
      return fail(ErrorCode::kMismatch,
                  "XNACK has released a pending entry, and the target refuses XNACK; claim the "
                  "entry on the source with XAUTOCLAIM, or acknowledge it");
    }
    return begin_key(largest_name_, largest_arguments_, "DISCARD");
  }

  Status write() {
    bool begun = false;
    std::size_t bytes = 0;
    const Status sent =
        rebuild(task_.source, value_, task_.has_redis_7(), [&](ByteView name, auto arguments) {
          if (!std::exchange(begun, true)) return begin_key(name, arguments, "EXEC");
          send(name, arguments);
          bytes += total_size(arguments) + arguments.size() * value_.key.size();
          if (bytes < kPageBytes && target_.outstanding() < kPipelineCommands) return Status();
          bytes = 0;
          return target_.acknowledge(target_.outstanding());
        });
    const Status acknowledged = target_.acknowledge(target_.outstanding());
    return sent ? acknowledged : sent;
  }

  Status finish() {
    if (const Status same = compare_contents(read_value(task_.target, value_.key)); !same) {
      return fail(ErrorCode::kMismatch, "verification failed: " + same.error().context);
    }
    if (needs_mark()) {
      const OwnedReply set =
          !expires() ? target_.call({"PERSIST", value_.key})
                     : target_.call({"PEXPIREAT", value_.key, std::to_string(value_.expiry_ms)});
      if (set.is_error()) return set.error();
    }
    request_expiry(task_.target, value_.key);
    if (task_.same_expiry(read_expiry(task_.target), value_.expiry_ms)) return {};
    return fail(ErrorCode::kMismatch,
                "verification failed: the target has another TTL; compare the clocks");
  }

  const Task& task_;
  Connection& target_;
  const Value& value_;
  Digest digest_;
  std::string longest_member_;
  std::string largest_name_;
  Words largest_arguments_;
  std::size_t largest_bytes_ = 0;
  Words release_;  // the arguments of one XNACK, if the value needs that command
};

}  // namespace

bool Task::same_expiry(std::int64_t first_ms, std::int64_t second_ms) const {
  if (has_redis_7() || first_ms < 0 || second_ms < 0) return first_ms == second_ms;
  return std::abs(first_ms - second_ms) <= kClockToleranceMs;
}

Server* Task::failed_server() const {
  if (!source.connection().failure().empty()) return &source;
  return target.connection().failure().empty() ? nullptr : &target;
}

bool needs_increment(const Task& task, const Value& value) {
  if (value.type->id != KeyType::kString || value.words.empty()) return false;
  const KeyspaceRule* keyspace = task.target.keyspace_of(value.key);
  return keyspace != nullptr && !allows(*keyspace, KeyType::kString) &&
         allows(*keyspace, KeyType::kNumber) &&
         std::to_string(integer_value(value.words[0]).value_or(0)) == value.words[0];
}

std::optional<std::string> find_obstacle(const Task& task, const Value& value,
                                         std::size_t command_bytes, std::size_t argument_bytes) {
  const KeyspaceRule* keyspace = task.target.keyspace_of(value.key);
  if (keyspace == nullptr) return std::nullopt;
  const KeyType type = value.type->id;
  if (type == KeyType::kString && !value.words.empty() && is_redis_hyperloglog(value.words[0]) &&
      !task.source.is_capstan()) {
    return "a HyperLogLog of Redis uses another hash function; " + std::string(kHyperLogLogAdvice);
  }
  if (value.expiry_ms > net::kExpiryMsMax) return "the expiry time exceeds the limit of 2^51 ms";
  if (!allows(*keyspace, type) && !needs_increment(task, value)) {
    return "the keyspace accepts only the types " + to_text(keyspace->takes());
  }
  if (keyspace->mode != Mode::kAp) return std::nullopt;
  if (type == KeyType::kStream) return "a stream requires CP mode";
  const bool has_large_values =
      task.target.info().number("capstan_cluster_version") >= number_of(ClusterVersion::k5);
  const std::size_t bytes = has_large_values ? argument_bytes : command_bytes;
  const std::size_t limit = has_large_values ? kValueBytesMax : kRequestBytesMax;
  if (bytes <= limit) return std::nullopt;
  return "a write has " + std::to_string(bytes) + " bytes; the limit in AP mode is " +
         std::to_string(limit);
}

KnownKey::KnownKey(const Value& value) : name(value.key) {
  if (value.state != Value::State::kAbsent && value.expiry_ms >= kNoExpiry)
    expiry_ms = value.expiry_ms;
}

KeyResult copy_key(const Task& task, const KnownKey& key) {
  const Value value = read_value(task.source, key.name);
  KeyResult result = KeyCopy(task, value).run();
  result.expiry_ms = value.expiry_ms;
  if (result.verdict <= Verdict::kEqual || result.verdict == Verdict::kUnsupported) return result;

  // The key may have expired between two steps, or slightly earlier on the target.
  constexpr std::int64_t kAbsentTtl = -2;
  const OwnedReply ttl = task.source.connection().call({"PTTL", key.name});
  if (!ttl.is_integer()) return result;
  if (ttl.integer() != kAbsentTtl)
    return is_due(ttl.integer(), 0) ? KeyResult{Verdict::kExpired} : result;
  std::optional<std::int64_t> expiry_ms = KnownKey(value).expiry_ms;
  if (!expiry_ms) expiry_ms = key.expiry_ms;
  if (expiry_ms && is_due(*expiry_ms, task.source.now_ms())) return {Verdict::kExpired};
  if (!expiry_ms || task.tolerates_loss()) return {Verdict::kDisappeared};
  return {Verdict::kFailed, "the key was deleted or evicted on the source during the run"};
}

}  // namespace capstan::node::redis_copy
