#include "tests/crdt/key/scenarios.h"

#include <bit>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <utility>

#include "tests/crdt/key/cluster.h"

namespace capstan::key_test {
namespace {

enum Name : std::uint8_t { kA, kB, kC };

constexpr Command kDel{Op::kDelete}, kSet{Op::kSet}, kAppend{Op::kEdit}, kIncr{Op::kAdd};
Command expire(std::int64_t ttl) { return {Op::kNone, "", ttl}; }
Command hset(const char* field) { return {Op::kPut, field}; }
Command hincr(const char* field) { return {Op::kAdd, field}; }
Command sadd(const char* member) { return {Op::kKeep, member}; }
Command rem(const char* element) { return {Op::kRemove, element}; }
Command set_ex(std::int64_t ttl, std::int64_t lease = 0) { return {Op::kSet, "", ttl, lease}; }

// The replicas exchange nothing unless a step says so. All steps after a failure are skipped.
class Story {
 public:
  explicit Story(Cluster::Options options = {}) : cluster_(options) {}

  Story& on(Name at, std::initializer_list<Command> commands) {
    for (const Command& command : commands) {
      step([&] {
        return cluster_.can_run(at, command) ? cluster_.run(at, command) : "no such key";
      });
    }
    return *this;
  }
  Story& wait(int ticks) {
    for (; ticks > 0; --ticks) step([&] { return cluster_.tick(); });
    return *this;
  }
  Story& sync(Name from, Name to) {
    return step([&] { return cluster_.sync(from, to); });
  }
  Story& heal() {
    return step([&] { return cluster_.sync_all(); });
  }
  Story& settle(Name at) {
    return step([&] { return cluster_.settle(at); });
  }
  Story& free(Name at) {
    return step([&] { return cluster_.free_values(at); });
  }
  Story& collect(Name at) {
    return step([&] { return cluster_.collect(at); });
  }
  Story& restart(Name at, int ahead) {
    return step([&] { return cluster_.set_clock(at, ahead, false); });
  }
  Story& verify(Name at) {
    return step([&] { return cluster_.set_clock(at, 0, true); });
  }
  Story& deliver() {
    return step([&] { return cluster_.deliver(0); });
  }
  Story& start_copy() {
    return step([&] { return cluster_.start_copy(); });
  }
  Story& send(Name from, Name to) {
    cluster_.send(from, to);
    return *this;
  }
  Story& copy(Name at) {
    cluster_.copy_directory(at);
    return *this;
  }

  // A value is shown as the name of its writer, and a counter as the number of its increments.
  Story& reads(Name at, const std::string& expected) {
    if (failure_.empty() && read(at) != expected) {
      failure_ = "read \"" + read(at) + "\" instead of \"" + expected + "\"";
    }
    return *this;
  }
  Story& all_read(const std::string& expected) {
    for (std::size_t at = 0; at < cluster_.size(); ++at) reads(static_cast<Name>(at), expected);
    return *this;
  }
  Story& has_losses(bool any) {
    return step([&] { return (cluster_.counts().losses > 0) == any ? nullptr : "wrong losses"; });
  }
  Story& has_fetched() {
    return step([&] { return cluster_.counts().fetches > 0 ? nullptr : "nothing was fetched"; });
  }
  Story& stores_cells(Name at, std::size_t count) {
    const std::size_t stored = cluster_.replica(at).key.state.cells.size();
    return step([&] { return stored == count ? nullptr : "wrong number of stored cells"; });
  }
  std::string end() {
    return step([&] { return cluster_.finish(); }).failure_;
  }

 private:
  Story& step(const auto& action) {
    if (!failure_.empty()) return *this;
    if (const char* broken = action()) failure_ = broken;
    return *this;
  }

  std::string read(Name at) const {
    const KeyView view = cluster_.view(at);
    std::string text;
    for (const auto& [element, cell] : cluster_.replica(at).key.state.cells) {
      const CellContents contents = view.read(element);
      if (!contents.exists()) continue;
      text += element;
      if (contents.value) text += {'=', static_cast<char>('a' + writer_of(*contents.value))};
      const auto sum = static_cast<std::uint64_t>(contents.sum.value_or(0).narrow().value_or(0));
      text += sum == 0 ? " " : "+" + std::to_string(std::popcount(sum)) + " ";
    }
    if (text.empty()) return "absent";
    if (view.deadline() == kPersist) return text + "forever";
    return text + "for " + std::to_string(view.deadline() - cluster_.now());
  }

  Cluster cluster_;
  std::string failure_;
};

// clang-format off
const std::vector<Scenario> kScenarios{
    // The four rules.
    {"a key expires before its expiry is written", [] {
       return Story().on(kA, {hset("user"), expire(1)}).heal().wait(1).all_read("absent")
           .on(kB, {hset("seen")}).heal().all_read("seen=b forever").end();
     }},
    {"a renewal wins over an expiry", [] {
       return Story().on(kA, {hset("user"), expire(1)}).heal().on(kA, {expire(9)}).wait(1)
           .reads(kB, "absent").on(kB, {hset("seen")})
           .heal().all_read("seen=b user=a for 8").has_losses(false).end();
     }},
    {"a renewal does not restore an earlier expiry", [] {
       return Story().on(kA, {kIncr, kIncr, expire(1)}).wait(1).on(kA, {kIncr, expire(5)})
           .heal().all_read("+1 for 5").end();
     }},
    {"a delete of an expired key wins over a renewal", [] {
       return Story().on(kA, {sadd("x"), expire(1)}).heal().on(kA, {expire(9)}).wait(1)
           .on(kB, {kDel}).heal().all_read("absent").end();
     }},
    {"an expiry spares a write that it has not seen", [] {
       return Story().on(kA, {sadd("x"), expire(1)}).on(kB, {sadd("y")}).wait(1)
           .sync(kB, kA).reads(kA, "y forever").heal().all_read("y forever").end();
     }},
    {"a key that has expired at its sender arrives expired", [] {
       return Story().on(kA, {sadd("x"), expire(1)}).on(kB, {sadd("y"), expire(5)}).wait(1)
           .sync(kA, kB).reads(kB, "y for 4").end();
     }},
    {"a key expires before it merges a later deadline", [] {
       return Story().on(kA, {sadd("x"), expire(1)}).on(kB, {sadd("y"), expire(5)}).wait(1)
           .sync(kB, kA).reads(kA, "y for 4").end();
     }},
    {"a late message does not expire a key that its sender has seen renewed", [] {
       return Story().on(kA, {hset("user"), expire(1)}).heal().on(kB, {hset("cart")}).send(kB, kA)
           .on(kA, {expire(9)}).sync(kA, kB).wait(1).deliver()
           .heal().all_read("cart=b user=a for 8").end();
     }},
    {"a key that loses its last element loses its TTL", [] {
       return Story().on(kA, {sadd("x"), expire(1), rem("x"), sadd("y")})
           .wait(1).heal().all_read("y forever").end();
     }},

    // Strings, counters and leases.
    {"a string expires at its own deadline", [] {
       return Story().on(kA, {set_ex(900)}).on(kB, {set_ex(4)}).heal().all_read("=b for 4")
           .has_losses(true).wait(4).all_read("absent").end();
     }},
    {"an edit that wins over a delete keeps its TTL", [] {
       return Story().on(kA, {set_ex(4)}).heal().on(kA, {kDel}).on(kB, {kAppend})
           .heal().all_read("=b for 4").end();
     }},
    {"a keep-alive restores a leased key, and a revocation does not return", [] {
       const Command keep_alive{Op::kNone, "", 5, 7};
       return Story().on(kA, {set_ex(1, 7)}).heal().on(kA, {keep_alive}).wait(1).settle(kB)
           .heal().all_read("=a for 4").on(kA, {keep_alive}).on(kB, {kDel})
           .heal().all_read("absent").end();
     }},
    {"a renewal restores the increments before a new window", [] {
       return Story().on(kA, {kIncr, kIncr, expire(1)}).heal().on(kB, {expire(9)}).wait(1)
           .on(kA, {kIncr}).reads(kA, "+1 forever").heal().all_read("+3 for 8").end();
     }},
    {"a delete splits the increments of a field", [] {
       return Story().on(kA, {hincr("n"), hincr("n")}).heal().on(kA, {hincr("n")}).on(kB, {kDel})
           .sync(kB, kA).has_fetched().heal().all_read("n+1 forever").end();
     }},

    // Background work.
    {"garbage collection does not undo a removal", [] {
       return Story().on(kA, {sadd("m"), expire(1)}).heal().wait(1).on(kA, {sadd("m")}).heal()
           .collect(kA).on(kB, {rem("m")}).collect(kA).heal().all_read("absent").end();
     }},
    {"garbage collection leaves no counter without a TTL", [] {
       const Command hit{Op::kAdd, "", 2};
       return Story().on(kA, {hit}).heal().wait(2).on(kA, {hit}).on(kB, {hit}).heal().wait(1)
           .collect(kA).wait(1).settle(kB).heal().all_read("absent").end();
     }},
    {"a deleted increment does not return with a renewal", [] {
       return Story({.replicas = 3}).on(kA, {kIncr, expire(3)}).heal().on(kB, {kIncr, expire(2)})
           .on(kC, {expire(9)}).on(kA, {kDel}).wait(3).sync(kC, kB).sync(kB, kC)
           .reads(kB, "+1 for 6").heal().all_read("absent").end();
     }},
    {"a session that loses a field to an expiry lists it", [] {
       return Story().on(kA, {hset("user"), expire(2)}).heal().on(kB, {hset("cart")})
           .on(kA, {hset("cart"), expire(9)}).wait(2).heal()
           .all_read("user=a for 7").has_losses(true).end();
     }},
    {"a field that expires after it has won is listed", [] {
       return Story().on(kA, {hset("user"), hset("cart"), expire(2)}).heal()
           .on(kB, {hset("cart")}).on(kA, {expire(9)}).wait(2).heal()
           .all_read("user=a for 7").has_losses(true).end();
     }},
    {"a renewal fetches freed values", [] {
       return Story().on(kA, {hset("user"), expire(1)}).heal().on(kA, {expire(9)}).wait(1)
           .settle(kB).free(kB).sync(kA, kB).has_fetched().reads(kB, "user=a for 8").end();
     }},
    {"a freed value still wins over an earlier write", [] {
       return Story().on(kA, {hset("f")}).on(kB, {hset("f"), expire(1)}).wait(1).settle(kB).free(kB)
           .heal().all_read("absent").end();
     }},
    {"an expiry waits for the members that may renew it", [] {
       return Story().on(kA, {hset("user"), expire(1)}).heal().on(kB, {expire(9)}).wait(1)
           .on(kA, {hset("seen")}).collect(kA).heal().all_read("seen=a user=a for 8").end();
     }},
    {"a write that a renewal has restored is not collected", [] {
       return Story().on(kA, {hset("user"), expire(1)}).heal().on(kB, {expire(9)}).wait(1)
           .on(kA, {hset("seen")}).collect(kA).heal().collect(kB).on(kA, {hset("seen")})
           .collect(kA).heal().all_read("seen=a user=a for 8").end();
     }},
    {"a busy key collects its expired elements", [] {
       Story story;
       story.on(kA, {hset("old"), expire(1)}).heal().wait(1);
       for (int round = 0; round < 5; ++round) story.heal().on(kA, {hset("new")}).collect(kA);
       return story.stores_cells(kA, 1).heal().all_read("new=a forever").end();
     }},
    {"a collected increment does not return from a peer", [] {
       return Story().on(kA, {hincr("n"), hset("f"), rem("n")}).heal().collect(kA)
           .stores_cells(kA, 1).on(kB, {hset("f")}).heal().all_read("f=b forever").end();
     }},
    {"a busy counter keeps the total of a window that awaits collection", [] {
       const Command hit{Op::kAdd, "", 1};
       return Story().on(kA, {hit}).wait(1).on(kA, {hit}).collect(kA).heal().wait(1).on(kA, {hit})
           .collect(kA).heal().all_read("+1 for 1").end();
     }},
    {"an old copy cannot renew a key that one replica has collected", [] {
       return Story({.replicas = 3, .has_old_copy = true}).on(kA, {hset("old"), expire(1)}).heal()
           .copy(kC).wait(1).settle(kA).heal().collect(kA)
           .start_copy().restart(kC, -1).on(kC, {expire(9)}).verify(kC).sync(kC, kA).sync(kC, kB)
           .heal().all_read("absent").end();
     }},
    {"an old copy cannot renew an element that was collected", [] {
       return Story({.replicas = 3, .has_old_copy = true}).on(kA, {hset("old"), expire(1)}).heal()
           .copy(kC).wait(1).on(kA, {hset("new")}).heal().collect(kA)
           .start_copy().restart(kC, -1).on(kC, {expire(9)}).verify(kC).sync(kC, kA)
           .heal().all_read("new=a for 8").end();
     }},

    // Clocks.
    {"an expired session does not return on a restarted node", [] {
       return Story().on(kA, {hset("user"), expire(1)}).heal().restart(kB, 0).wait(2)
           .reads(kB, "absent").on(kB, {hset("seen"), expire(9)}).reads(kB, "seen=b for 9")
           .verify(kB).heal().all_read("seen=b for 9").end();
     }},
    {"a fast clock on a restarted node deletes nothing", [] {
       return Story().on(kA, {hset("user"), expire(5)}).heal().restart(kB, 9)
           .on(kB, {hset("seen")}).free(kB).reads(kB, "seen=b forever")
           .verify(kB).reads(kB, "seen=b user=a for 5").heal().all_read("seen=b user=a for 5").end();
     }},
    {"an edit under a fast clock lists the string that it replaces", [] {
       return Story().on(kA, {set_ex(5)}).heal().restart(kB, 9).on(kB, {kAppend}).has_losses(true)
           .verify(kB).heal().all_read("=b forever").end();
     }},
};
// clang-format on

}  // namespace

const std::vector<Scenario>& scenarios() { return kScenarios; }

}  // namespace capstan::key_test
