#include "engine/watches.h"

#include <algorithm>
#include <deque>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "core/util/mutants.h"
#include "datatypes/element.h"

namespace capstan {
struct Watches::Watch {
  Watch(Stream& of, const WatchRequest& asked, KeyBounds range)
      : stream(of), request(asked), bounds(std::move(range)) {}

  Stream& stream;
  WatchRequest request;
  KeyBounds bounds;
  std::size_t place = 0;   // in the index
  std::uint64_t from = 0;  // nothing before it matters
  Micros quiet_since = 0;
  Micros listed = 0;  // as quiet since then, in its stream
  // While due: everything it has not seen lies in `hits`, or, if those overflowed or it starts in
  // the past, at `next` and behind it.
  bool due = false;
  bool scans = false;
  std::uint64_t next = 0;
  std::vector<std::uint64_t> hits;
  bool overflowed = false;  // the last collected revision is too large, and incomplete

  std::uint64_t unseen() const { return scans ? next : hits.front(); }  // while due
};

class Watches::Stream final : public WatchStream {
 public:
  Stream(Watches& all, WatchOptions options, WhyNot why_not)
      : all_(&all), options_(std::move(options)), why_not_(std::move(why_not)) {
    all.streams_.push_back(this);
  }
  ~Stream() override {
    if (all_ == nullptr) return;
    for (auto& [id, watch] : watches_) all_->remove(*watch);
    std::erase(all_->streams_, this);
  }

  void create(WatchRequest request) override;
  void cancel(std::int64_t id) override { cancel(id, {}); }
  void cancel(std::int64_t id, std::string why);
  void ask_progress() override {
    progress_wanted_ = is_behind_a_start() ? 1 : progress_wanted_ + 1;
    wake();
  }
  std::optional<WatchMessage> next() override;

  bool require_leader() const { return options_.require_leader; }
  void end(Refusal why);
  void detach() { all_ = nullptr; }
  void due(std::int64_t id) {
    due_.push_back(id);
    wake();
  }
  void turn() {
    const bool withheld = progress_wanted_ > 0 && is_behind_a_start();
    while (is_behind_a_start() && future_starts_.begin()->first <= all_->seen_.value) {
      future_starts_.erase(future_starts_.begin());
    }
    if (std::exchange(has_more_, false) || (withheld && !is_behind_a_start())) wake();
  }
  void tick();
  void recheck();
  void replaced(std::uint64_t unseen, std::uint64_t now);
  bool any_behind(std::uint64_t target) const {
    return std::ranges::any_of(due_, [&](std::int64_t id) {
      const auto at = watches_.find(id);
      return at != watches_.end() && at->second->due && at->second->unseen() < target;
    });
  }

 private:
  WatchMessage message(std::int64_t id) const;
  WatchMessage compacted_away(std::int64_t id, const KeyBounds& keys) const;
  void say(WatchMessage message);
  using Place = std::unordered_map<std::int64_t, std::unique_ptr<Watch>>::iterator;
  void forget(Place at) {
    quiet_.erase({at->second->listed, at->first});
    future_starts_.erase({at->second->from, at->first});
    all_->remove(*at->second);
    watches_.erase(at);
  }
  // A client resumes from the revision of a progress message. A revision before the start of its
  // watch would make it receive events again.
  bool is_behind_a_start() const { return !future_starts_.empty(); }
  bool is_behind_start_of(const Watch& watch) const {
    return future_starts_.contains({watch.from, watch.request.id});
  }
  void refuse(std::string why, bool denied = false);
  void wake() { options_.ready(); }
  std::optional<Refusal> why_not(const KeyRange& range) {
    return why_not_ ? why_not_(range) : std::nullopt;
  }

  Watches* all_;  // nullptr: the node's side is gone
  WatchOptions options_;
  WhyNot why_not_;
  std::unordered_map<std::int64_t, std::unique_ptr<Watch>> watches_;
  std::int64_t next_id_ = 0;
  std::deque<WatchMessage> said_;  // all but events
  // Of those that want to hear of silence, by when there was none for the last time, or before.
  std::set<std::pair<Micros, std::int64_t>> quiet_;
  std::deque<std::int64_t> due_;  // in turns; some may have been canceled since
  // The start revisions that this node has not reached, with the IDs of their watches.
  std::set<std::pair<std::uint64_t, std::int64_t>> future_starts_;
  int progress_wanted_ = 0;
  bool has_more_ = false;  // next() stopped early: ask again in a later turn
  bool ended_ = false;
};

// ---- One stream ---------------------------------------------------------------------------------

WatchMessage Watches::Stream::message(std::int64_t id) const {
  WatchMessage out;
  out.header = all_->header_now();
  out.id = id;
  return out;
}

WatchMessage Watches::Stream::compacted_away(std::int64_t id, const KeyBounds& keys) const {
  WatchMessage out = message(id);
  out.canceled = true;
  out.compacted = std::max(all_->history_.begins(), all_->history_.begins_in(keys, 0));
  return out;
}

void Watches::Stream::say(WatchMessage message) {
  said_.push_back(std::move(message));
  wake();
  if (said_.size() <= kWatchAnswersMax || ended_) return;
  end({Reason::kOverloaded,
       "refused: " + std::to_string(kWatchAnswersMax) +
           " responses are unread on this stream. Read them, then watch again."});
}

void Watches::Stream::refuse(std::string why, bool denied) {
  WatchMessage out = message(-1);
  out.created = out.canceled = true;
  out.denied = denied;
  out.cancel_reason = std::move(why);
  say(std::move(out));
}

void Watches::Stream::create(WatchRequest request) {
  if (all_ == nullptr || ended_) return;
  all_->advance();  // "from now on" begins where this stands
  if (request.range.key.empty()) request.range.key.assign(1, '\0');
  if (request.start_revision < 0) {
    return refuse("etcdserver: mvcc: required revision has been compacted");  // as etcd 3.6
  }
  KeyBounds bounds(request.range);
  if (std::optional<Refusal> no = why_not(request.range)) {
    return refuse(std::move(no->detail), no->reason == Reason::kPermissionDenied);
  }
  if (is_element(request.range.key)) {
    return refuse("refused: keys that begin with two 0xff bytes are reserved");
  }
  if (bounds.empty()) return refuse("mvcc: watcher range is empty");
  if (request.id != 0 && watches_.contains(request.id)) {
    return refuse("mvcc: duplicate watch ID provided on the WatchStream");
  }
  if (request.range.key.size() > kKeyBytesMax || request.range.end.size() > kKeyBytesMax) {
    return refuse("refused: a range key must not exceed " + std::to_string(kKeyBytesMax) +
                  " bytes");
  }
  if (all_->bytes_ > kWatchBytesMax) {
    return refuse("refused: the " + std::to_string(all_->count()) +
                  " watches on this node have reached the memory limit of " +
                  std::to_string(kWatchBytesMax) + " bytes; use another node");
  }
  if (request.id == 0) {
    while (watches_.contains(next_id_)) ++next_id_;
    request.id = next_id_++;
  }
  const std::int64_t id = request.id;
  WatchMessage created = message(id);
  created.created = true;
  if (const auto start = static_cast<std::uint64_t>(request.start_revision);
      start > 0 && (!all_->history_.may_begin(start) ||
                    start < all_->history_.begins_in(bounds, start).value)) {
    say(std::move(created));
    return say(compacted_away(id, bounds));
  }
  const std::uint64_t seen = all_->seen_.value;
  auto made = std::make_unique<Watch>(*this, request, std::move(bounds));
  Watch& watch = *made;
  watch.from =
      request.start_revision > 0 ? static_cast<std::uint64_t>(request.start_revision) : seen + 1;
  watch.quiet_since = watch.listed = all_->now_;
  if (request.progress_notify) quiet_.insert({watch.listed, id});
  if (request.start_revision > 0 && watch.from > seen) future_starts_.insert({watch.from, id});
  all_->add(watch);
  watches_.emplace(id, std::move(made));
  say(std::move(created));
  if (ended_ || watch.from > seen) return;
  watch.scans = true;
  watch.next = watch.from;
  all_->make_due(watch);
}

void Watches::Stream::cancel(std::int64_t id, std::string why) {
  if (all_ == nullptr || ended_) return;
  const auto at = watches_.find(id);
  if (at == watches_.end()) return;
  forget(at);
  WatchMessage out = message(id);
  out.canceled = true;
  out.cancel_reason = std::move(why);
  say(std::move(out));
}

void Watches::Stream::end(Refusal why) {
  if (ended_) return;
  WatchMessage last = message(-1);
  last.end = std::move(why);
  said_.clear();
  due_.clear();
  for (auto& [id, watch] : watches_) all_->remove(*watch);
  watches_.clear();
  quiet_.clear();
  future_starts_.clear();
  ended_ = true;
  say(std::move(last));
}

std::optional<WatchMessage> Watches::Stream::next() {
  if (!said_.empty()) {
    WatchMessage out = std::move(said_.front());
    said_.pop_front();
    return out;
  }
  if (all_ == nullptr || ended_) return std::nullopt;
  if ((has_more_ = all_->held_)) return std::nullopt;
  if (progress_wanted_ > 0 && mutants::progress_early) {
    --progress_wanted_;
    return message(-1);
  }
  std::size_t budget = all_->bounds_.scan_changes;
  while (!due_.empty()) {
    const std::int64_t id = due_.front();
    const auto at = watches_.find(id);
    if (at == watches_.end() || !at->second->due) {
      due_.pop_front();
      continue;
    }
    Watch& watch = *at->second;
    const WatchHistory& history = all_->history_;
    if (watch.unseen() <
        std::max(history.kept_from(), history.kept_in(watch.bounds, watch.unseen())).value) {
      due_.pop_front();
      WatchMessage last = compacted_away(id, watch.bounds);
      forget(at);
      return last;
    }
    if ((has_more_ = budget == 0)) return std::nullopt;
    WatchMessage out = message(id);
    out.may_split = watch.request.fragment;
    due_.pop_front();
    if (all_->collect(watch, out.events, budget)) {
      watch.due = watch.scans = false;
    } else {
      due_.push_back(id);
    }
    if (watch.overflowed) {
      const std::uint64_t revision = out.events.back().kv.mod_revision.value;
      std::erase_if(out.events, [&](const WatchEvent& event) {
        return event.kv.mod_revision.value == revision;
      });
      forget(at);
      WatchMessage last = message(id);
      last.canceled = true;
      last.cancel_reason =
          "refused: the events of revision " + std::to_string(revision) + " exceed the limit of " +
          std::to_string(all_->bounds_.revision_bytes) +
          " bytes (--max-reply-bytes). Watch without prev_kv, or read the keys again";
      if (out.events.empty()) return last;
      said_.push_back(std::move(last));
      return out;
    }
    if (out.events.empty()) continue;
    watch.quiet_since = all_->now_;
    if (mutants::watch_splits_revision && out.events.size() > 1) {
      WatchMessage rest = message(id);
      rest.events.push_back(std::move(out.events.back()));
      out.events.pop_back();
      said_.push_back(std::move(rest));
    }
    return out;
  }
  if (progress_wanted_ > 0 && !is_behind_a_start()) {
    --progress_wanted_;
    return message(-1);
  }
  return std::nullopt;
}

void Watches::Stream::tick() {
  const Micros now = all_->now_;
  while (!quiet_.empty() && now - quiet_.begin()->first >= all_->bounds_.progress_interval) {
    const std::int64_t id = quiet_.begin()->second;
    Watch& watch = *watches_.at(id);
    if (watch.due || now - watch.quiet_since >= all_->bounds_.progress_interval) {
      watch.quiet_since = now;
      if (!watch.due && !is_behind_start_of(watch)) say(message(id));
    }
    quiet_.erase(quiet_.begin());
    quiet_.insert({watch.listed = watch.quiet_since, id});
  }
}

void Watches::Stream::recheck() {
  std::vector<std::pair<std::int64_t, std::string>> refused;
  for (const auto& [id, watch] : watches_) {
    std::optional<Refusal> no = why_not(watch->request.range);
    if (no) refused.emplace_back(id, std::move(no->detail));
  }
  for (auto& [id, why] : refused) cancel(id, std::move(why));
}

void Watches::Stream::replaced(std::uint64_t unseen, std::uint64_t now) {
  for (auto& [id, watch] : watches_) {
    if (watch->due && watch->scans) continue;
    const std::uint64_t from = watch->due ? watch->unseen() : std::max(unseen, watch->from);
    if (from > now) continue;
    watch->scans = true;
    watch->next = from;
    watch->hits.clear();
    if (!watch->due) all_->make_due(*watch);
  }
}

// ---- All of them --------------------------------------------------------------------------------

Watches::Watches(const WatchHistory& history, WatchBounds bounds,
                 std::function<ReplyHeader()> header)
    : history_(history), bounds_(bounds), header_(std::move(header)), seen_(history.now()) {}

Watches::~Watches() {
  for (Stream* stream : streams_) stream->detach();
}

std::unique_ptr<WatchStream> Watches::open(WatchOptions options, WhyNot why_not) {
  return std::make_unique<Stream>(*this, std::move(options), std::move(why_not));
}

std::unique_ptr<WatchStream> Watches::open_ended(WatchOptions options, Refusal why) {
  auto stream = std::make_unique<Stream>(*this, std::move(options), nullptr);
  stream->end(std::move(why));
  return stream;
}

void Watches::add(Watch& watch) {
  index_.insert(watch.bounds, &watch);
  bytes_ += bytes_of(watch);
}

void Watches::remove(Watch& watch) {
  index_.erase(watch.bounds, &watch);
  bytes_ -= bytes_of(watch);
}

// What it takes: itself, its range here and in the index, its place in two tables.
std::size_t Watches::bytes_of(const Watch& watch) {
  return 768 + 4 * (watch.request.range.key.size() + watch.request.range.end.size());
}

ReplyHeader Watches::header_now() const {
  ReplyHeader header = header_();
  header.revision = seen_;
  return header;
}

void Watches::advance() {
  if (held_) return;
  const Revision now = history_.now();
  if (index_.size() > 0) {
    history_.changes({seen_.value + 1}, now, [this](const WatchHistory::Change& change) {
      index_.each(change.key,
                  [&](Watch& watch) { hit(watch, change.revision.value, change.deleted); });
      return true;
    });
  }
  seen_ = now;
  for (Stream* stream : streams_) stream->turn();
}

void Watches::hit(Watch& watch, std::uint64_t revision, bool deleted) {
  if (revision < watch.from || watch.scans) return;
  if (deleted ? watch.request.no_delete : watch.request.no_put) return;
  if (!watch.hits.empty() && watch.hits.back() == revision) return;
  if (watch.hits.size() < bounds_.hits) {
    watch.hits.push_back(revision);
  } else {
    watch.scans = true;
    watch.next = watch.hits.front();
    watch.hits.clear();
  }
  if (!watch.due) make_due(watch);
}

void Watches::make_due(Watch& watch) {
  watch.due = true;
  watch.stream.due(watch.request.id);
}

bool Watches::collect(Watch& watch, std::vector<WatchEvent>& events, std::size_t& budget) {
  std::size_t bytes = 0;
  const auto take = [&](const WatchHistory::Change& change) {
    if (watch.overflowed || !watch.bounds.contains(change.key)) return;
    if (change.deleted ? watch.request.no_delete : watch.request.no_put) return;
    WatchEvent event;
    event.deleted = change.deleted;
    event.kv = change.now();
    if (watch.request.prev_kv) event.prev = change.before();
    bytes += 64 + event.kv.key.size() + event.kv.value.size();
    if (event.prev) bytes += event.prev->key.size() + event.prev->value.size();
    events.push_back(std::move(event));
    watch.overflowed = bytes > bounds_.message_bytes + bounds_.revision_bytes;
  };
  if (!watch.scans) {
    std::size_t done = 0;
    while (done < watch.hits.size() && bytes < bounds_.message_bytes) {
      const Revision revision{watch.hits[done++]};
      history_.changes(revision, revision, [&](const WatchHistory::Change& change) {
        take(change);
        return !watch.overflowed;
      });
    }
    budget -= std::min(budget, done);
    watch.hits.erase(watch.hits.begin(), watch.hits.begin() + static_cast<std::ptrdiff_t>(done));
    return watch.hits.empty();
  }
  bool all = true;
  std::uint64_t open = 0;  // the revision being read
  history_.changes({watch.next}, seen_, [&](const WatchHistory::Change& change) {
    if (change.revision.value != open) {
      if (bytes >= bounds_.message_bytes || budget == 0) {
        watch.next = change.revision.value;
        return all = false;
      }
      open = change.revision.value;
    }
    budget -= std::min<std::size_t>(budget, 1);
    take(change);
    return !watch.overflowed;
  });
  return all;
}

// The new state continues the history that was applied here. Where its own begins may lie behind
// what a watch has seen; next() finds that out.
void Watches::hold(bool on) {
  held_ = on;
  if (on) return;
  const std::uint64_t unseen = seen_.value + 1;
  seen_ = history_.now();
  for (Stream* stream : streams_) stream->replaced(unseen, seen_.value);
  advance();
}

void Watches::tick(Micros now) {
  const bool new_second = now / kSecond != now_ / kSecond;
  now_ = now;
  if (!new_second) return;
  for (Stream* stream : streams_) stream->tick();
}

bool Watches::any_behind(Revision target) const {
  return std::ranges::any_of(
      streams_, [&](const Stream* stream) { return stream->any_behind(target.value); });
}

void Watches::recheck() {
  for (Stream* stream : streams_) stream->recheck();
}

void Watches::end_all(const Refusal& why) {
  for (Stream* stream : streams_) stream->end(why);
}

void Watches::end_leaderless(const Refusal& why) {
  for (Stream* stream : streams_) {
    if (stream->require_leader()) stream->end(why);
  }
}

}  // namespace capstan
