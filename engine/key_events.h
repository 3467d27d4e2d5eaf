// What becomes of keys, in the words of Redis's keyspace notifications, for those who listen now.
//
//   a row changes ─► KeyEvents ─► KeyListeners::tell() ─► Watches ─► net/resp/resp_listener.h
//
// The words follow from the rows and not from commands: so every node that comes to have a change
// says the same of it, also where it came by a merge. docs/redis.md has what cannot be told apart.
//
// Events are no history: who did not listen has missed them. A few are kept for those who are slow;
// whoever falls behind these is told so, as a watch is (engine/watches.h).
//
// Cost   while nobody listens: nothing. An event: its key is copied once
// Source redis.io, "Redis keyspace notifications"
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/storage/table.h"
#include "engine/watches.h"

namespace capstan {

struct KeyEvent {
  std::string key;
  std::string_view what;  // a constant: "set", "del", ...
  bool creates = false;   // the key did not exist before; a stream shows this as version 1
  friend bool operator==(const KeyEvent&, const KeyEvent&) = default;
};

// Those of a turn, in order.
class KeyEvents {
 public:
  enum class How {
    kPut,
    kAdded,      // to the number that is there
    kErased,     // alone
    kDropped,    // with everything under its key
    kEnded,      // likewise, since the key's time is over
    kReclaimed,  // from a retired collection, whose removal was announced earlier
  };

  // Is there anybody to tell? Else nothing is kept.
  void want(bool on) { wanted_ = on; }
  bool wanted() const { return wanted_; }

  // A row (datatypes/element.h) has changed, and the tallies in `table` know it. `was`: it was
  // there. What several rows of one collection say in one go is said once.
  void changed(const Table& table, ByteView row, bool was, How how);
  // The same for a store without tallies. `size` is that of the row's collection after the change.
  void changed(ByteView row, bool was, How how, std::uint64_t size);
  // A collection has lost all its elements in one write.
  void removed(ByteView key, bool expired) { say_once(key, expired ? "expired" : "del"); }
  // Reports the removal of a key since size() returned `from` as its eviction.
  void report_as_evicted(std::size_t from) {
    for (; from < all_.size(); ++from) {
      if (all_[from].what == "del" || all_[from].what == "expired") all_[from].what = "evicted";
    }
  }
  // A key has been given a time to live, or, `stays`, is rid of it.
  void given_moment(ByteView key, bool stays);
  // Names the event of the list rows that change next, because a row does not show whether it was
  // popped, trimmed or removed. Empty, as for a merge: the event follows from the row.
  void name_list_event(std::string_view constant) {
    list_event_ = constant;
    if (!constant.empty()) next_command();
  }
  // What follows is another command's.
  void next_command() { command_from_ = all_.size(); }

  // A command that is rolled back drops the events that it added.
  std::size_t size() const { return all_.size(); }
  void truncate(std::size_t size) {
    all_.resize(size);
    next_command();
  }

  std::vector<KeyEvent> take() {
    command_from_ = 0;
    return std::exchange(all_, {});
  }

 private:
  void say(ByteView key, std::string_view what) { all_.push_back({std::string(key), what}); }
  void describe(ByteView row, bool was, How how, std::uint64_t size);
  void say_once(ByteView key, std::string_view what);
  bool said_last(ByteView key, std::string_view what) const;  // by this command

  bool wanted_ = false;
  std::vector<KeyEvent> all_;
  std::size_t command_from_ = 0;
  std::string_view list_event_;
};

// Their streams are those of core/api/watch.h: an event is a put whose value is the word, and
// revisions count events.
class KeyListeners {
 public:
  KeyListeners(WatchBounds bounds, std::function<ReplyHeader()> header)
      : recent_bytes_(bounds.recent_bytes), watches_(recent_, bounds, std::move(header)) {}

  std::unique_ptr<WatchStream> open(WatchOptions options, Watches::WhyNot why_not = nullptr) {
    return watches_.open(std::move(options), std::move(why_not));
  }
  bool any() const { return watches_.has_streams(); }
  // Once a turn.
  void tell(std::vector<KeyEvent> events);
  void recheck() { watches_.recheck(); }
  void end_all(const Refusal& why) { watches_.end_all(why); }

 private:
  class Recent final : public WatchHistory {
   public:
    void add(KeyEvent event);
    void trim(std::size_t bytes_max);
    Revision now() const override { return {first_ + events_.size() - 1}; }
    bool may_begin(std::uint64_t revision) const override { return revision >= first_; }
    Revision begins() const override { return {first_}; }
    Revision kept_from() const override { return {first_}; }
    void changes(Revision from, Revision upto, const Visitor& visit) const override;

   private:
    static std::size_t bytes_of(const KeyEvent& event) { return sizeof event + event.key.size(); }
    std::deque<KeyEvent> events_;
    std::uint64_t first_ = 1;
    std::size_t bytes_ = 0;
  };

  const std::size_t recent_bytes_;
  Recent recent_;
  Watches watches_;
};

}  // namespace capstan
