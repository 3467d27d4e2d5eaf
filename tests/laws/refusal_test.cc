// A refused request changes nothing, on any node, in either mode.
//
// A case is a command and a state of its key. A trial run finds the cases that a cause refuses. A
// second cluster then gets only those. Its stored rows must stay the same on every node. After the
// heal, each key must read like a key in the same state that got no request.
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <map>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "core/util/trace.h"
#include "tests/laws/refusal_causes.h"
#include "tests/support/asked.h"

namespace capstan::laws {
namespace {

// The keys get their TTL at the start. A lagging AP node sweeps them by itself 5 s after their
// deadline. The requests arrive once before that sweep and once after it.
constexpr Micros kShortTtl = 20 * kSecond, kRenewalAt = 18 * kSecond;
constexpr Micros kBeforeSweep = 22 * kSecond, kAfterSweep = 28 * kSecond;

struct RefusalCase {
  std::string text;
  KeyState state;
  bool is_renewed = false;  // by a peer, while the node misses its writes
  std::function<Command(const Names&)> make = {};
  bool is_global = false;
  std::string other_type = {};  // of Names::other and Names::target; empty: they are absent

  std::string state_text() const {
    return (is_renewed ? "renewed " : "") + state.text() +
           (other_type.empty() ? "" : " beside a " + other_type);
  }
};
using RefusalCases = std::vector<RefusalCase>;

// ---- Cases --------------------------------------------------------------------------------------

void add_states(const Form& form, const RefusalCase& base, RefusalCases& cases) {
  using enum KeyState::Lifetime;
  constexpr std::int64_t kTtlMs = kShortTtl / kMillisecond;
  const std::string type = form.type.empty() ? "string" : form.type;
  const std::string wrong = type == "set" ? "hash" : "set";
  const std::vector<std::pair<KeyState, bool>> states{{{kAbsent}, false},
                                                      {{kLasting, type}, false},
                                                      {{kWithTtl, wrong}, false},
                                                      {{kWithTtl, type, kTtlMs}, false},
                                                      {{kWithTtl, type, kTtlMs}, true},
                                                      {{kWithTtl, wrong, kTtlMs}, true},
                                                      {{kLeased, "string", kTtlMs}, true}};
  for (const auto& [state, is_renewed] : states) {
    RefusalCase& added = cases.emplace_back(base);
    added.state = state;
    added.is_renewed = is_renewed;
    if (form.uses_other && added.other_type.empty()) added.other_type = type;
  }
}

RefusalCase plain_case(const Form& form) {
  return {.text = form.text,
          .state = {},
          .make = [&form](const Names& names) { return form.make(names, 0); },
          .is_global = form.is_global};
}

// Replaces each argument in turn, or adds one. A repetition of the last two arguments lets the
// error follow a valid pair.
void add_malformed(const Form& form, RefusalCases& cases) {
  const Names names(0);
  const std::vector<std::string> words = form.make(names, 0).words;
  if (words.empty() || !form.writes || form.is_global) return;
  const auto add = [&](std::size_t repeated, std::size_t at, const std::string& wrong) {
    const auto make = [&form, repeated, at, wrong](const Names& own) {
      Command command = form.make(own, 0);
      const std::vector last(command.words.end() - static_cast<std::ptrdiff_t>(repeated),
                             command.words.end());
      command.words.insert(command.words.end(), last.begin(), last.end());
      command.words.resize(std::max(command.words.size(), at + 1));
      // A new key must belong to the case.
      command.words[at] = wrong == "x" ? own.prefix + wrong : wrong;
      return command;
    };
    RefusalCase base{.text = "", .state = {}, .make = make};
    for (const std::string& word : make(names).words) base.text += word + " ";
    add_states(form, base, cases);
  };
  for (const char* wrong : {"x", "-1", "0", "9223372036854775807", "inf", "nan"}) {
    for (std::size_t at = 1; at <= words.size(); ++at) {
      if (at == words.size() || !words[at].starts_with(names.prefix)) add(0, at, wrong);
    }
    if (words.size() < 4) continue;
    add(2, words.size(), wrong);
    add(2, words.size() + 1, wrong);
  }
  if (!form.text.contains("<target>")) return;
  RefusalCase base = plain_case(form);
  base.other_type = "hash";
  add_states(form, base, cases);
}

RefusalCases cases_for(const RefusalCause& cause, Stage& stage) {
  RefusalCases cases;
  if (cause.requests == RefusalCause::Requests::kAdministration) {
    for (const Command& command : administration_requests(stage)) {
      cases.push_back({command.name, {}, false, [command](const Names&) { return command; }});
    }
    return cases;
  }
  // A sample has all etcd requests, because some reasons refuse only those.
  const std::uint64_t percent = test::number_asked("CAPSTAN_SHARE", 100);
  const bool is_plain = cause.requests == RefusalCause::Requests::kSamples;
  const double share = percent >= 100 ? 1 : static_cast<double>(percent) / 400;
  Rng rng(test::number_asked("CAPSTAN_SEED", 1) + std::hash<std::string>()(cause.name));
  for (const Form& form : all_forms()) {
    RefusalCases all;
    is_plain ? add_states(form, plain_case(form), all) : add_malformed(form, all);
    for (RefusalCase& each : all) {
      const bool is_basic = form.text.starts_with("etcd") && form.writes;
      if (is_basic || rng.chance(share)) cases.push_back(std::move(each));
    }
  }
  return cases;
}

// ---- Stored state -------------------------------------------------------------------------------

using StoredState = std::map<std::string, std::string>;

// The Raft log and Space::kRequests may record a refusal, and Space::kMeta has the position of that
// log. The result therefore omits both spaces, and has the revision, the users and the members.
StoredState stored_state(Stage& stage) {
  StoredState state;
  for (int node = 0; node < 3; ++node) {
    const std::string at = "node " + std::to_string(node) + ": ";
    const node::Machine& machine = stage.machine(node);
    const ap::Engine* replica = machine.ap_engine();
    const cp::Engine* log = stage.world.log(node);
    const Table& table = stage.mode == Mode::kAp ? replica->rows() : log->mvcc().table();
    for (int space = 0; space < std::to_underlying(Space::kCount); ++space) {
      if (Space(space) == Space::kMeta || Space(space) == Space::kRequests) continue;
      table.scan(Space(space), {}, {}, [&](ByteView name, ByteView value) {
        state[at + "space " + std::to_string(space) + ", row " + std::string(name)] = value;
        return true;
      });
    }
    const StatusResult status = machine.describe();
    state[at + "revision"] = std::to_string(status.revision.value);
    state[at + "version vector"] = status.vector_text;
    for (const Member& member : machine.members())
      state[at + "member " + member.name] = member.peer;
    if (stage.mode == Mode::kCp) {
      state[at + "digest"] = std::to_string(log->state_digest());
      state[at + "users"] = std::to_string(log->auth().revision());
    }
  }
  return state;
}

std::vector<std::string> changed_names(const StoredState& before, const StoredState& after) {
  std::vector<std::pair<std::string, std::string>> rows;
  std::ranges::set_symmetric_difference(before, after, std::back_inserter(rows));
  std::vector<std::string> names;
  names.reserve(rows.size());
  for (const auto& [name, value] : rows) names.push_back(name);
  return names;
}

// ---- One run ------------------------------------------------------------------------------------

class RefusalRun {
 public:
  // Each state that the cases have gets one more key, which no request names.
  RefusalRun(const RefusalCause& cause, Stage& stage, RefusalCases cases)
      : stage_(stage),
        cluster_(stage.world.cluster),
        cases_(std::move(cases)),
        asked_(cases_.size()) {
    for (std::size_t i = 0; i < asked_; ++i) {
      if (controls_.try_emplace(cases_[i].state_text(), cases_.size()).second) {
        cases_.push_back(RefusalCase(cases_[i]));
      }
    }

    create_keys(cause.with_witness ? stage.peer : stage.asked);
    cluster_.wait(kSecond);
    if (cause.isolates) {
      cut_ = cluster_.faults->cut({{stage.asked}, {0, 1}});
    } else {
      cluster_.net->drop = [asked = stage.asked](int, int to, const node::PeerMessage& message) {
        return to == asked && sim::QuietCluster::carries_ap_writes(message);
      };
    }
    cluster_.world.run_until(start_ + kRenewalAt);
    renew_keys();
    cause.arrange(stage);
    cluster_.world.run_until(start_ + (cause.is_slow ? kAfterSweep : kBeforeSweep));
  }

  // A global command goes last, because it may succeed.
  RefusalCases refused_cases() {
    RefusalCases refused;
    for (const bool global : {false, true}) {
      const Responses responses =
          send([global](const auto& each) { return each.is_global == global; });
      for (std::size_t i = 0; i < asked_; ++i) {
        if (responses[i].is_refusal()) refused.push_back(cases_[i]);
      }
    }
    return refused;
  }

  void check_refusals(std::set<Reason>& reasons) {
    stage_.client.reasons = &reasons;
    const Responses responses = check_stored_state();
    for (std::size_t i = 0; i < asked_; ++i) {
      if (!responses[i].is_refusal())
        report(i, "only the trial refused it: " + responses[i].text());
    }
    if (cluster_.world.now() < start_ + kAfterSweep) {
      cluster_.world.run_until(start_ + kAfterSweep);
      check_stored_state();
    }
    heal();
    for (int node = 0; node < 3; ++node) check_visible_state(node);
    CHECK(faults_ == 0);
    CHECK_MESSAGE(!cluster_.world.failed(), cluster_.world.what());
  }

 private:
  // A case that is not chosen has an empty response.
  Responses send(const std::function<bool(const RefusalCase&)>& is_chosen) {
    std::vector<Client> clients(asked_);
    for (std::size_t i = 0; i < asked_; ++i) {
      if (is_chosen(cases_[i])) clients[i] = {{cases_[i].make(Names(i))}, Names(i).lease};
    }
    Responses responses;
    for (const Responses& own :
         run_clients(cluster_, stage_.asked, std::move(clients), stage_.client)) {
      responses.push_back(own.empty() ? Response() : own.front());
    }
    return responses;
  }

  Responses check_stored_state() {
    const StoredState before = stored_state(stage_);
    Responses responses = send([](const RefusalCase& /*each*/) { return true; });
    cluster_.wait(300 * kMillisecond);
    // A long CP command changes rows that no client can read, until its rollback.
    const auto is_applying = [this](int node) {
      return stage_.mode == Mode::kCp && stage_.world.log(node)->is_applying();
    };
    REQUIRE(cluster_.within(
        4 * kSecond, [&] { return std::ranges::none_of(std::array{0, 1, 2}, is_applying); }));
    const std::vector<std::string> changed = changed_names(before, stored_state(stage_));
    for (std::size_t i = 0; i < asked_ && !changed.empty(); ++i) {
      const auto names_key = [prefix = Names(i).prefix](const auto& name) {
        return name.contains(prefix);
      };
      if (std::ranges::any_of(changed, names_key))
        report(i, "its rows changed: " + responses[i].text());
    }
    if (!changed.empty()) FAIL_CHECK("the stored state changed, for example ", changed.front());
    return responses;
  }

  void run_all(int node,
               const std::function<Commands(const RefusalCase&, const Names&)>& commands) {
    std::vector<Client> clients;
    clients.reserve(cases_.size());
    for (std::size_t i = 0; i < cases_.size(); ++i)
      clients.push_back({commands(cases_[i], Names(i))});
    for (const Responses& responses : run_clients(cluster_, node, std::move(clients))) {
      for (const Response& each : responses) {
        const bool lacks_streams = stage_.mode == Mode::kAp && each.command.starts_with('x');
        if (each.is_refusal() && !lacks_streams) FAIL(each.text());
      }
    }
  }

  // The node that gets the requests owns the shares of the bounded counters. A BOUNDED.TAKE that
  // lacks a share is refused and asks a peer for one, which changes the rows but not the total.
  void create_keys(int node) {
    run_all(node, [](const RefusalCase& each, const Names& names) {
      Commands commands = each.state.create(names.key, names.lease);
      if (each.other_type.empty()) return commands;
      for (const std::string& key : {names.other, names.target}) {
        const Commands more =
            KeyState{KeyState::Lifetime::kLasting, each.other_type}.create(key, 0);
        commands.insert(commands.end(), more.begin(), more.end());
      }
      return commands;
    });
  }

  void renew_keys() {
    run_all(stage_.peer, [](const RefusalCase& each, const Names& names) -> Commands {
      if (!each.is_renewed) return {};
      if (each.state.lifetime != KeyState::Lifetime::kLeased) {
        return {redis({"expire", names.key, "1000"})};
      }
      return {{.name = "lease keep-alive", .body = LeaseKeepAliveRequest{names.lease}}};
    });
  }

  void heal() {
    cluster_.net->drop = nullptr;
    if (cut_) cluster_.faults->lift(*cut_);
    for (int node = 0; node < 3; ++node) {
      cluster_.node(node).volume().fill = sim::Volume::Fill::kNone;
      cluster_.node(node).heal_disk();
    }
    cluster_.wait(3 * kSecond);
  }

  void check_visible_state(int node) {
    std::vector<Client> clients;
    for (std::size_t i = 0; i < cases_.size(); ++i) {
      const Names names(i);
      Commands reads = inspect(names.key, {cases_[i].state.type});
      reads.push_back(redis({"exists", names.other, names.target}));
      clients.push_back({std::move(reads), names.lease});
    }
    const auto all = run_clients(cluster_, node, std::move(clients), {.levels = "read=local"});
    for (std::size_t i = 0; i < asked_; ++i) {
      const std::string why = difference(all[controls_.at(cases_[i].state_text())], all[i]);
      if (!why.empty()) report(i, "after the heal on node " + std::to_string(node) + ": " + why);
    }
  }

  void report(std::size_t index, const std::string& what) {
    if (++faults_ <= test::number_asked("CAPSTAN_REPORTS", 5)) {
      FAIL_CHECK(cases_[index].state_text(), ": ", cases_[index].text, ": ", what);
    }
  }

  Stage& stage_;
  sim::Cluster& cluster_;
  const Micros start_ = cluster_.world.now();
  RefusalCases cases_;  // the first `asked_` get their request
  const std::size_t asked_;
  std::map<std::string, std::size_t> controls_;  // by state
  std::optional<int> cut_;
  std::size_t faults_ = 0;
};

// Returns the number of refused requests.
std::size_t check_cause(const RefusalCause& cause, Mode mode, std::set<Reason>& reasons) {
  constexpr std::size_t kCasesPerCluster = 2000;
  INFO(cause.name, " in ", to_text(mode), " mode");
  Stage first(mode, cause.with_witness);
  const RefusalCases all = cases_for(cause, first);
  std::size_t count = 0;
  for (std::size_t from = 0; from < all.size(); from += kCasesPerCluster) {
    const auto part = std::span(all).subspan(from, std::min(kCasesPerCluster, all.size() - from));

    Stage trial(mode, cause.with_witness), stage(mode, cause.with_witness);
    RefusalCases refused = RefusalRun(cause, trial, {part.begin(), part.end()}).refused_cases();
    count += refused.size();
    RefusalRun(cause, stage, std::move(refused)).check_refusals(reasons);
  }
  CHECK_MESSAGE(count > 0, "the cause refuses nothing");
  return count;
}

TEST_CASE("refusal: each reason has a cause or an exemption") {
  std::set<Reason> caused;
  for (const RefusalCause& cause : refusal_causes()) {
    caused.insert(cause.reasons.begin(), cause.reasons.end());
  }
  for (int number = 0; number <= UINT8_MAX; ++number) {
    const auto reason = static_cast<Reason>(number);
    if (const auto exemption = exemption_of(reason)) {
      CHECK_MESSAGE(exemption->empty() == caused.contains(reason), to_text(reason));
    }
  }
}

TEST_CASE("refusal: no command changes anything when it is refused") {
  set_trace_level(Level::kError);
  for (const RefusalCause& cause : refusal_causes()) {
    SUBCASE(cause.name.c_str()) {
      std::set<Reason> reasons;
      std::size_t count = 0;
      for (const Mode mode : {Mode::kAp, Mode::kCp}) {
        if (cause.mode.value_or(mode) == mode) count += check_cause(cause, mode, reasons);
      }
      MESSAGE(count, " refused requests");
      for (const Reason reason : cause.reasons) {
        CHECK_MESSAGE(reasons.contains(reason), "no request was refused as ", to_text(reason));
      }
    }
  }
}

}  // namespace
}  // namespace capstan::laws
