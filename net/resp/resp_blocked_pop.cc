#include "net/resp/resp_blocked_pop.h"

#include <algorithm>
#include <array>
#include <map>
#include <sstream>
#include <string_view>
#include <utility>
#include <variant>

#include "core/api/watch.h"

namespace capstan::net {

struct WaitKind {
  enum class Type : std::uint8_t { kList, kSortedSet, kGroup, kReader };
  Type type = Type::kList;
  std::string name = {};  // of the consumer group, or the number of one stream reader
  friend std::strong_ordering operator<=>(const WaitKind&, const WaitKind&) = default;
};

// The clients of one node that compete for the elements of one key.
struct WaitQueue {
  std::string key;
  WaitKind kind;
  std::list<BlockedPop*> waiters;       // in order of arrival; never empty
  std::unique_ptr<WatchStream> stream;  // null: it has ended
  Micros reopen_at = 0;
  Micros retry_at = 0;        // no waiter gets a turn before this time
  std::string error;          // of the last turn, if it lacked a quorum
  bool has_messages = false;  // the stream may have some
  bool changed = false;       // the key may have gained elements since the last turn was given
  std::size_t remaining = 0;  // elements that the last pop left, at most; of a group: new entries
  std::size_t turns = 0;      // waiters that pop from the key now
  std::vector<std::function<void()>> yielding;  // wakes the commands that let the waiters go first

  bool is_serving() const { return has_messages || changed || remaining > 0 || turns > 0; }
  void wake_yielding() {
    for (const std::function<void()>& wake : std::exchange(yielding, {})) wake();
  }
};

class WaitQueues : public std::map<std::pair<std::string, WaitKind>, WaitQueue> {
 public:
  // The queues of `key`, and those whose elements a BLMOVE will push to it.
  std::vector<WaitQueue*> affecting(ByteView key) {
    std::vector<WaitQueue*> found;
    for (const auto type : {WaitKind::Type::kList, WaitKind::Type::kSortedSet}) {
      if (const auto at = find({std::string(key), WaitKind{type}}); at != end()) {
        found.push_back(&at->second);
      }
    }
    if (const auto at = sources.find(key); at != sources.end()) {
      for (const auto& [queue, movers] : at->second) found.push_back(queue);
    }
    return found;
  }

  std::map<std::string, std::map<WaitQueue*, int>, std::less<>> sources;  // by destination
  std::uint64_t last_reader = 0;
};

bool has_waiters(const DoorContext& context, ByteView key) {
  const std::shared_ptr<WaitQueues> queues = context.wait_queues.lock();
  return queues && !queues->affecting(key).empty();
}

bool is_serving_waiters(const DoorContext& context, ByteView key,
                        const std::function<void()>& wake) {
  const std::shared_ptr<WaitQueues> queues = context.wait_queues.lock();
  if (!queues) return false;
  const std::vector<WaitQueue*> all = queues->affecting(key);
  const auto busy = std::ranges::find_if(all, &WaitQueue::is_serving);
  if (busy != all.end()) (*busy)->yielding.push_back(wake);
  return busy != all.end();
}

namespace {

constexpr Micros kRetryInterval = 100 * kMillisecond;

// An unknown event counts as an addition, which costs one pop at worst.
bool may_add_elements(const WatchEvent& event) {
  constexpr auto kRemovals = std::to_array<std::string_view>(
      {"del", "expired", "lpop", "lrem", "ltrim", "rpop", "zpopmax", "zpopmin", "zrem"});
  return std::ranges::find(kRemovals, event.kv.value) == kRemovals.end();
}

bool may_affect_consumers(const WatchEvent& event) {
  constexpr auto kHarmless = std::to_array<std::string_view>(
      {"expire", "xdel", "xgroup-createconsumer", "xgroup-delconsumer", "xtrim"});
  return std::ranges::find(kHarmless, event.kv.value) == kHarmless.end();
}

void read_key_events(WaitQueue& queue) {
  if (!std::exchange(queue.has_messages, false)) return;
  while (queue.stream) {
    const std::optional<WatchMessage> message = queue.stream->next();
    if (!message) return;
    if (message->end || message->canceled) queue.stream.reset();
    for (const WatchEvent& event : message->events) {
      if (queue.kind.type != WaitKind::Type::kGroup) {
        queue.changed |= may_add_elements(event);
      } else if (event.kv.value == "xadd") {
        ++queue.remaining;
      } else {  // the deletion of the stream or group ends the wait
        queue.changed |= may_affect_consumers(event);
      }
    }
  }
}

DataResult& data_result_at(TxnResult& result, std::size_t index) {
  return std::get<DataResult>(result.responses.at(index).result);
}

// 0 for a key of another type.
std::size_t size_in(const DataResult& result) {
  const auto* size = std::get_if<std::int64_t>(&result.value);
  return size != nullptr ? static_cast<std::size_t>(*size) : 0;
}

}  // namespace

BlockedPop::BlockedPop(DoorContext& context, PopCommand command, Caller caller,
                       std::function<void()> wake)
    : context_(context),
      command_(std::move(command)),
      caller_(std::move(caller)),
      wake_(std::move(wake)),
      queues_(context.wait_queues.lock()) {
  if (command_.timeout > 0) deadline_ = context.now + command_.timeout;
  if (!queues_) context.wait_queues = queues_ = std::make_shared<WaitQueues>();
  using enum WaitKind::Type;
  WaitKind kind{command_.sorted_set ? kSortedSet : kList};
  if (reads_streams()) kind = {kReader, std::to_string(++queues_->last_reader)};
  if (const std::string* group = command_.group()) kind = {kGroup, *group};
  bool behind_waiters = false;
  for (const std::string& key : command_.keys) {
    WaitQueue& queue = (*queues_)[{key, kind}];
    if (!queue.waiters.empty() && queue.waiters.back() == this) continue;
    behind_waiters |= std::ranges::any_of(
        queue.waiters, [](const BlockedPop* other) { return other->phase_ == Phase::kWaiting; });
    memberships_.push_back({&queue, queue.waiters.insert(queue.waiters.end(), this)});
    if (queue.waiters.size() > 1) continue;
    queue.key = key;
    queue.kind = kind;
    watch(queue);
  }
  if (const std::string* destination = command_.destination()) {
    ++queues_->sources[*destination][memberships_.front().queue];
  }
  // A client without permission must get its error now, which only the pop itself produces.
  if (behind_waiters && !reads_streams() && !context.handler.denied(caller_, command_.request())) {
    phase_ = Phase::kCounting;
  }
}

BlockedPop::~BlockedPop() {
  if (counted_) --context_.counts.blocked_resp;
  if (turn_ != nullptr) {
    --turn_->turns;
    turn_->changed = true;
  }
  if (const std::string* destination = command_.destination()) {
    auto& sources = queues_->sources.at(*destination);
    if (--sources.at(memberships_.front().queue) == 0) sources.erase(memberships_.front().queue);
    if (sources.empty()) queues_->sources.erase(*destination);
  }
  for (const auto& [queue, place] : memberships_) {
    queue->waiters.erase(place);
    queue->wake_yielding();
    std::pair id{queue->key, queue->kind};
    if (queue->waiters.empty()) {
      queue->stream.reset();
      queues_->erase(id);
    } else if (queue->has_messages || queue->changed || queue->remaining > 0) {
      // The wake-up is deferred because the next waiter may be about to be destroyed too.
      context_.later([weak = std::weak_ptr(queues_), id = std::move(id)] {
        const std::shared_ptr<WaitQueues> all = weak.lock();
        if (all && all->contains(id)) all->at(id).waiters.front()->wake_();
      });
    }
  }
}

void BlockedPop::watch(WaitQueue& queue) {
  WatchOptions options;
  options.key_events = true;
  options.caller = caller_;
  options.caller.gate = nullptr;  // the stream may outlive this client
  options.ready = [&queue] {
    queue.has_messages = true;
    queue.waiters.front()->wake_();
  };
  queue.reopen_at = context_.now + kRetryInterval;
  queue.stream = context_.handler.watch(std::move(options));
  WatchRequest request;
  request.range.key = queue.key;
  queue.stream->create(std::move(request));
}

void BlockedPop::serve(WaitQueue& queue) {
  read_key_events(queue);
  BlockedPop& first = *queue.waiters.front();
  if (!queue.stream && first.context_.now >= queue.reopen_at) {
    first.watch(queue);
    queue.changed = true;
  }
  if (queue.turns > 0 || first.context_.now < queue.retry_at) return;
  const std::size_t wanted = std::max<std::size_t>(queue.remaining, queue.changed ? 1 : 0);
  for (BlockedPop* waiter : queue.waiters) {
    // A busy waiter keeps its place, and serves the queue again when it has its result.
    if (queue.turns == wanted || !waiter->is_waiting() || waiter->turn_ != nullptr) break;
    waiter->take_turn(queue);
    queue.changed = false;
  }
  // A consumer that leaves entries behind passes the turn on.
  if (queue.kind.type == WaitKind::Type::kGroup && queue.turns > 0) queue.remaining = 0;
  if (!queue.is_serving()) queue.wake_yielding();
}

void BlockedPop::take_turn(WaitQueue& queue) {
  turn_ = &queue;
  ++queue.turns;
  wake_();
}

std::optional<TxnRequest> BlockedPop::next_request() {
  if (in_flight_) return std::nullopt;
  if (is_waiting() && !std::exchange(counted_, true)) ++context_.counts.blocked_resp;
  for (const Membership& membership : memberships_) serve(*membership.queue);
  if (phase_ == Phase::kWaiting && turn_ == nullptr) return std::nullopt;
  in_flight_ = true;
  if (phase_ == Phase::kFirstPop) return command_.request();
  if (reads_streams()) return stream_turn_request();
  TxnRequest txn;
  txn.in_order = true;
  if (turn_ != nullptr) {
    txn.success.push_back(command_.size_of(turn_->key));
    txn.success.push_back(command_.pop_from({&turn_->key, 1}));
  } else {
    for (const Membership& membership : memberships_) {
      txn.success.push_back(command_.size_of(membership.queue->key));
    }
  }
  return txn;
}

std::optional<DataResult> BlockedPop::on_result(TxnResult result) {
  in_flight_ = false;
  const Phase phase = std::exchange(phase_, Phase::kWaiting);
  if (reads_streams()) {
    if (turn_ == nullptr) return on_first_stream_result(std::move(data_result_at(result, 0)));
    return command_.group() != nullptr ? on_consumer_result(result) : on_reader_result(result);
  }
  if (phase == Phase::kCounting) return on_sizes(result);
  if (phase == Phase::kWaiting) return on_turn_result(result);
  DataResult& popped = data_result_at(result, 0);
  if (std::holds_alternative<std::monostate>(popped.value)) return std::nullopt;
  return std::move(popped);
}

WaitQueue& BlockedPop::end_turn() {
  WaitQueue& queue = *std::exchange(turn_, nullptr);
  --queue.turns;
  queue.error.clear();
  return queue;
}

TxnRequest BlockedPop::stream_turn_request() const {
  TxnRequest txn;
  txn.in_order = true;
  const auto read = [&](const std::string& key, const std::string& after) {
    txn.success.push_back({DataRequest{{"xread", command_.before_keys[1], key, after}}});
  };
  if (command_.group() != nullptr) {
    txn.success.push_back(command_.pop_from(command_.keys));
    read(turn_->key, "$");  // returns the last ID
    return txn;
  }
  for (std::size_t i = 0; i < command_.keys.size(); ++i) {
    read(command_.keys[i], command_.after_keys[i]);
  }
  return txn;
}

// The next consumer gets a turn after an error, or if this one did not get the last entry.
std::optional<DataResult> BlockedPop::on_consumer_result(TxnResult& result) {
  using List = std::vector<DataResult>;
  WaitQueue& queue = end_turn();
  DataResult& read = data_result_at(result, 0);
  const auto* streams = std::get_if<List>(&read.value);
  const auto items = [](const DataResult& list) -> const List& {
    return std::get<List>(list.value);
  };
  const auto text = [](const DataResult& item) { return std::get<std::string>(item.value); };
  const auto leaves_entries = [&](const DataResult& stream) {
    const List& entries = items(items(stream).at(1));
    return text(items(stream).at(0)) == queue.key &&
           text(items(entries.back()).at(0)) + ' ' != text(data_result_at(result, 1));
  };
  // If the last turn of a round has drained the stream, any further entry has its own event.
  if (std::holds_alternative<DataError>(read.value) ||
      (queue.turns == 0 && streams != nullptr && std::ranges::any_of(*streams, leaves_entries))) {
    queue.changed = true;
  }
  if (std::holds_alternative<std::monostate>(read.value)) return std::nullopt;
  return std::move(read);
}

// As in Redis, a reader stays blocked if one of its keys now has another type.
std::optional<DataResult> BlockedPop::on_reader_result(TxnResult& result) {
  end_turn();
  std::vector<DataResult> streams;
  for (std::size_t i = 0; i < result.responses.size(); ++i) {
    DataResult& read = data_result_at(result, i);
    if (read.mode_refusal != Reason::kNone) return std::move(read);
    if (auto* found = std::get_if<std::vector<DataResult>>(&read.value)) {
      streams.push_back(std::move(found->at(0)));
    }
  }
  if (streams.empty()) return std::nullopt;
  return DataResult{std::move(streams)};
}

// Without entries, XREAD returns the positions from which it must continue.
std::optional<DataResult> BlockedPop::on_first_stream_result(DataResult result) {
  if (const auto* positions = std::get_if<std::string>(&result.value)) {
    std::istringstream in(*positions);
    for (std::string& id : command_.after_keys) in >> id;
    return std::nullopt;
  }
  if (std::holds_alternative<std::monostate>(result.value)) return std::nullopt;
  return result;
}

bool BlockedPop::retry_later(std::string error) {
  if (turn_ == nullptr || phase_ != Phase::kWaiting) return false;
  in_flight_ = false;
  WaitQueue& queue = end_turn();
  queue.changed = true;
  queue.retry_at = context_.now + kRetryInterval;
  queue.error = std::move(error);
  return true;
}

std::string BlockedPop::obstacle() const {
  for (const Membership& membership : memberships_) {
    if (!membership.queue->error.empty()) return membership.queue->error;
  }
  return {};
}

std::optional<DataResult> BlockedPop::on_sizes(TxnResult& result) {
  for (std::size_t i = 0; i < memberships_.size(); ++i) {
    DataResult& size = data_result_at(result, i);
    if (std::holds_alternative<DataError>(size.value)) return std::move(size);
    const auto& [queue, place] = memberships_[i];
    std::size_t unclaimed = size_in(size);
    for (auto ahead = queue->waiters.begin(); ahead != place && unclaimed > 0; ++ahead) --unclaimed;
    if (unclaimed == 0) continue;
    // The waiters ahead get their turns first, and with them the first elements.
    queue->remaining = size_in(size);
    serve(*queue);
    if (turn_ == nullptr) take_turn(*queue);
    break;
  }
  return std::nullopt;
}

// As in Redis, a waiter stays blocked if its key now has another type.
std::optional<DataResult> BlockedPop::on_turn_result(TxnResult& result) {
  WaitQueue& queue = end_turn();
  const std::size_t size = size_in(data_result_at(result, 0));
  DataResult& popped = data_result_at(result, 1);
  const bool took = size > 0 && !std::holds_alternative<DataError>(popped.value);
  queue.remaining = size - (took ? 1 : 0);
  if (size == 0) return std::nullopt;
  return std::move(popped);
}

}  // namespace capstan::net
