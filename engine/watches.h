// Watches: the changes of a range of keys, in order, from any revision that history still holds.
//
//   apply ──► advance() ──► watches whose range holds a changed key are due ──► ready()
//   reader ─► next() ─────► what the next due watch has not seen, up to now
//
// A watch keeps no event. While nothing happens it is a range in an index; once something did, it
// is due and remembers a few revisions that matter to it. One that has more, or
// starts in the past, is a position: it reads history forward, a slice at a time, so that a slow
// reader and one that is a million revisions behind cost the same memory as an idle one.
//
// What history is each engine says (WatchHistory): CP's is the store's own, AP's a few recent
// changes of the node. All of it is local to a node. A watch cannot begin where history does not
// reach; one that runs may still be behind it, until what it has not seen is gone: then it is
// canceled, and told where history begins.
//
// Cost   a change: O(log n + watches of its key). A message: a read of history for each of its
//        events, and one more for each previous value
// Source etcd v3 API; its six guarantees (ordered, unique, reliable, atomic, resumable,
//        bookmarkable) are what tests/sim holds against this
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/watch.h"
#include "core/util/time.h"
#include "engine/range_index.h"

namespace capstan {

// Of the keys people see, as far as a watch may show them. Revisions ascend.
class WatchHistory {
 public:
  // Valid while it is visited.
  class Change {
   public:
    Revision revision;
    ByteView key;
    bool deleted = false;
    virtual KeyValue now() const = 0;  // of one that is deleted: key and mod_revision alone
    // Nullopt: the key was not there, or history does not know any more.
    virtual std::optional<KeyValue> before() const = 0;

   protected:
    ~Change() = default;
  };
  using Visitor = std::function<bool(const Change&)>;

  virtual ~WatchHistory() = default;
  virtual Revision now() const = 0;
  // May a watch begin with this revision? It need not be there yet.
  virtual bool may_begin(std::uint64_t revision) const = 0;
  // Where one may that was told that it may not.
  virtual Revision begins() const = 0;
  // What a watch that runs has not seen from there on can still be read. Not above begins().
  virtual Revision kept_from() const = 0;
  // Some keys can have a shorter history. These two replace begins() and kept_from() for them.
  virtual Revision begins_in(const KeyBounds& /*keys*/, std::uint64_t /*wanted*/) const {
    return {};
  }
  virtual Revision kept_in(const KeyBounds& /*keys*/, std::uint64_t /*wanted*/) const { return {}; }
  // Every change of the revisions [from, upto], in order, until `visit` returns false.
  virtual void changes(Revision from, Revision upto, const Visitor& visit) const = 0;
};

// Of one who may not read the range, in etcd's words, as they arrive at its clients.
inline constexpr std::string_view kWatchDenied =
    "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
// etcd's Go client logs in again when it receives this text.
inline constexpr std::string_view kWatchInvalidToken =
    "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";

// Why a caller may not watch a range. An open Redis connection cannot renew its token.
inline Refusal watch_denial(const Caller& caller, bool token_is_valid) {
  if (token_is_valid || caller.token_in_use)
    return {Reason::kPermissionDenied, std::string(kWatchDenied)};
  return {Reason::kInvalidToken, std::string(kWatchInvalidToken)};
}

class Watches {
 public:
  // `header` fills in who answers; the revision is ours. Both outlive this.
  Watches(const WatchHistory& history, WatchBounds bounds, std::function<ReplyHeader()> header);
  ~Watches();
  Watches(const Watches&) = delete;

  // The stream may outlive this; it is silent then.
  // Why a range may not be watched by it; empty: it may. Each watch is asked about when it is made,
  // and by recheck(), which cancels it with that reason.
  using WhyNot = std::move_only_function<std::optional<Refusal>(const KeyRange&)>;
  std::unique_ptr<WatchStream> open(WatchOptions options, WhyNot why_not = nullptr);

  // One that has nothing to say but why.
  std::unique_ptr<WatchStream> open_ended(WatchOptions options, Refusal why);

  // More has been applied, or may have been. Once a turn.
  void advance();
  // Time passes, and with it the patience for a progress message.
  void tick(Micros now);
  // While true nothing is read: the state is about to be replaced. On false it has been, by one
  // that continues the same history.
  void hold(bool on);
  // Would one of them be canceled if history were kept from there only?
  bool any_behind(Revision target) const;
  // What somebody may watch has changed.
  void recheck();
  void end_all(const Refusal& why);
  // Ends the streams that were promised a leader.
  void end_leaderless(const Refusal& why);

  std::size_t count() const { return index_.size(); }
  bool has_streams() const { return !streams_.empty(); }

 private:
  class Stream;
  struct Watch;

  void add(Watch& watch);
  void remove(Watch& watch);
  static std::size_t bytes_of(const Watch& watch);
  void hit(Watch& watch, std::uint64_t revision, bool deleted);
  void make_due(Watch& watch);
  // Moves what `watch` has not seen into `events`, whole revisions, about
  // WatchBounds::message_bytes. False: there is more. `budget` is what may be looked at.
  bool collect(Watch& watch, std::vector<WatchEvent>& events, std::size_t& budget);
  ReplyHeader header_now() const;

  const WatchHistory& history_;
  const WatchBounds bounds_;
  std::function<ReplyHeader()> header_;
  std::vector<Stream*> streams_;
  RangeIndex<Watch> index_;
  std::size_t bytes_ = 0;  // that the watches take, about
  Revision seen_;          // every watch that is not due has seen everything up to here
  bool held_ = false;
  Micros now_ = 0;
};

}  // namespace capstan
