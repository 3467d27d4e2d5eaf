#include "lab/commands/what_if.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "datatypes/data_command.h"
#include "lab/check/additions.h"
#include "lab/commands/comparison.h"
#include "lab/report/figures.h"
#include "lab/run/outcome_counts.h"
#include "lab/run/recorded_clients.h"
#include "lab/run/replayed_commands.h"
#include "lab/run/replica_reader.h"
#include "lab/run/virtual_cluster.h"

namespace capstan::lab {
namespace {

constexpr Micros kStartsWithin = 20 * kSecond;
constexpr Micros kSettlePatience = 30 * kSecond;
// Simulated time before the first request and after the last, in which nodes notice an outage.
constexpr Micros kReplayMargin = 3 * kSecond;
// A node records when it received its last message. The replayed message must arrive too.
constexpr Micros kLastMessageGrace = kMillisecond;

Incident::Counts counts_of(const History& history, Incident::Counts counts = {}) {
  const auto [writes, reads] = count_outcomes(history);
  counts.reads += reads.total();
  counts.read += reads.ok;
  counts.accepted += writes.ok;
  counts.refused += writes.failed;
  counts.unknown += writes.unknown;
  return counts;
}

// The same plan, in simulated time.
WhatIf compare_again(PlanOptions plan, WhatIfOptions options) {
  plan.net = Network::kVirtual;
  plan.against_etcd = false;
  if (options.counts) plan.type = ValueType::kCounter;
  const ComparisonResult record = run_comparison({.plan = plan});
  if (!record) return {.options = options, .failure = record.error().message};
  const WorkloadRun& run = options.mode == Mode::kCp ? record->cp : record->ap;
  const ModeFigures judged = mode_figures(run, plan);
  return {.options = options,
          .counts = counts_of(run.history),
          .stale_reads = judged.stale_overall.stale,
          .accounts = judged.accounts,
          .equal_after = judged.equal_after};
}

// The keys that data commands or range deletes touch.
std::set<std::string> keys_with_commands(const Incident& incident) {
  std::set<std::string> plain, keys;
  for (const Incident::Request& request : incident.load) plain.insert(request.op.key);
  for (const Incident::Request& request : incident.load) {
    const std::string& end = request.range_end;
    if (request.command.empty() && end.empty()) continue;
    keys.insert(request.op.key);
    if (!request.command.empty()) {
      find_data_command(request.command[0])->each_key(request.command, [&](const std::string& key) {
        keys.insert(key);
      });
    }
    const bool unbounded = end == std::string(1, '\0');
    for (auto key = plain.lower_bound(request.op.key);
         key != plain.end() && (unbounded || *key < end);) {
      keys.insert(plain.extract(key++));
    }
  }
  return keys;
}

class Rerun {
 public:
  Rerun(const Incident& incident, WhatIfOptions options)
      : incident_(incident),
        cluster_(time_, {.mode = options.mode,
                         .nodes = static_cast<std::uint32_t>(incident.nodes.size()),
                         .seed = 1}),
        commands_(cluster_),
        out_{.options = options} {
    for (std::uint32_t node = 0; node < cluster_.size(); ++node) members_.insert(node);
  }

  WhatIf run();

 private:
  void schedule();
  void change(const Incident::Change& change);
  void look_whether_equal(Micros healed);
  void settle();
  bool has_all_before(Micros moment, std::uint64_t committed);
  std::uint64_t committed();
  void remove(std::uint32_t node);
  void request_removal(std::uint32_t node, std::size_t attempt);
  void note_connectivity();
  void judge(const History& history);
  void judge_by_ledger(const History& history);
  void report_heals();
  Dump final_dump();
  // The final status of every write in the members' ledgers, by write ID.
  std::map<std::string, WriteFate> ledger();
  // Returns the members' replies by name, and fails the run if one is missing.
  template <class Body>
  std::map<std::string, Body> ask_members(const RequestBody& request) {
    auto bodies = std::make_shared<std::map<std::string, Body>>();
    for (const std::uint32_t node : members_) {
      cluster_.ask(node, request, [bodies, name = incident_.nodes[node]](Reply reply) {
        if (auto* body = std::get_if<Body>(&reply.body)) bodies->emplace(name, std::move(*body));
      });
    }
    if (!run_while_waiting(kSettlePatience, [&] { return bodies->size() == members_.size(); })) {
      out_.failure = "a node did not report its final state";
    }
    return std::exchange(*bodies, {});
  }
  // Runs until `done` holds, looking every millisecond.
  bool run_while_waiting(Micros patience, const std::function<bool()>& done) {
    for (const Micros until = time_.now() + patience; !done();) {
      if (time_.now() >= until) return false;
      time_.run_until(time_.now() + kMillisecond);
    }
    return true;
  }

  const Incident& incident_;
  VirtualTime time_;
  VirtualCluster cluster_;
  ReplayedCommands commands_;
  std::unique_ptr<RecordedClients> clients_;
  std::set<std::uint32_t> members_;
  std::uint64_t still_refused_ = 0;
  std::set<std::pair<std::uint32_t, std::uint32_t>> apart_;
  Micros healed_ = -1;           // the last time
  std::uint64_t committed_ = 0;  // CP: then, by whomever
  WhatIf out_;
};

WhatIf Rerun::run() {
  const auto all_ready = [this] {
    std::uint32_t ready = 0;
    cluster_.count_ready([&](std::uint32_t count) { ready = count; });
    return ready == cluster_.size();
  };
  if (!run_while_waiting(kStartsWithin, all_ready)) {
    out_.failure = "the nodes did not become ready";
    return std::move(out_);
  }
  clients_ = cluster_.clients(time_.now());
  schedule();
  const Micros length = std::min(incident_.length, incident_.load.back().op.at + kReplayMargin);
  time_.run_until(time_.now() + kReplayMargin + length + kLastMessageGrace);
  settle();
  const History history = clients_->take();
  judge(history);
  if (cluster_.mode() == Mode::kAp) {
    // Nodes clean up TTLs and remove-wins sets after a heal, which supersedes some merged writes.
    time_.run_until(time_.now() + kReplayMargin);
    judge_by_ledger(history);
    report_heals();
  }
  return std::move(out_);
}

void Rerun::schedule() {
  const auto delay = [this](Micros at) {
    return kReplayMargin +
           std::clamp(at, -kReplayMargin, incident_.load.back().op.at + kReplayMargin);
  };
  const bool counts = out_.options.counts;
  const std::set<std::string> command_keys = keys_with_commands(incident_);
  // Who counts under a key means a number by all that happens to it.
  std::set<std::string> numbers;
  for (const Incident::Request& request : incident_.load) {
    if (request.op.kind == OpKind::kAdd) numbers.insert(request.op.key);
  }
  for (const Incident::Request& request : incident_.load) {
    PlannedOperation op = request.op;
    // AP mode does not refuse a write because of an outage, so it would refuse this one again.
    const bool ap_refused =
        request.needs_consensus || (request.refused && incident_.mode == Mode::kAp);
    if (ap_refused && op.kind != OpKind::kGet && cluster_.mode() == Mode::kAp && !counts) {
      ++still_refused_;
      continue;
    }
    if (!counts && command_keys.contains(op.key)) {
      time_.after(delay(op.at), [this, &request] { commands_.begin(request); });
      continue;
    }
    if (counts || numbers.contains(op.key)) {
      if (op.kind == OpKind::kDelete || request.expiry) continue;  // a number is not deleted
      if (op.kind == OpKind::kPut) op.kind = OpKind::kAdd;
    }
    time_.after(delay(op.at), [this, op] { clients_->begin(op); });
  }
  for (const Incident::Change& one : incident_.changes) {
    time_.after(delay(one.at) + kLastMessageGrace, [this, one] { change(one); });
  }
  for (const auto& removal : incident_.removals) {
    time_.after(delay(removal.second) + kLastMessageGrace,
                [this, removal] { remove(removal.first); });
  }
}

void Rerun::change(const Incident::Change& change) {
  const auto [at, a, b, works] = change;
  // Both ends have noted it, one perhaps later than the other.
  const std::pair<std::uint32_t, std::uint32_t> pair = std::minmax(a, b);
  if (works && apart_.erase(pair) == 0) return;
  if (!works) apart_.insert(pair);
  if (a != b) {
    cluster_.block(b, a, !works);
    if (works || !incident_.recorded_nodes.contains(b)) cluster_.block(a, b, !works);
    cluster_.connect(a, b);
  } else if (!works) {
    cluster_.kill(a);
  } else if (!cluster_.restart(a)) {
    out_.failure = incident_.nodes[a] + " did not restart";
  }
  note_connectivity();
}

void Rerun::remove(std::uint32_t node) {
  if (members_.size() == 1) return;
  members_.erase(node);
  request_removal(node, 0);
  const auto involved = [&](const auto& pair) { return pair.first == node || pair.second == node; };
  if (std::erase_if(apart_, involved) > 0) note_connectivity();
}

// Tries the members in turn, because CP mode needs one that reaches a quorum.
void Rerun::request_removal(std::uint32_t node, std::size_t attempt) {
  const MemberChangeRequest request{
      .action = MemberChangeRequest::Action::kRemove, .member = {node + 1}, .force = true};
  const auto turn = static_cast<std::ptrdiff_t>(attempt % members_.size());
  cluster_.ask(*std::next(members_.begin(), turn), request, [this, node, attempt](Reply reply) {
    if (reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal) return;
    time_.after(kElectionTimeout, [this, node, attempt] { request_removal(node, attempt + 1); });
  });
}

void Rerun::note_connectivity() {
  out_.equal_after = -1;
  if (!apart_.empty()) return;
  healed_ = time_.now();
  committed_ = committed();
  look_whether_equal(healed_);
}

void Rerun::look_whether_equal(Micros healed) {
  if (healed != healed_ || !apart_.empty() || time_.now() - healed > kSettlePatience) return;
  if (has_all_before(healed, committed_)) {
    out_.equal_after = time_.now() - healed;
  } else {
    time_.after(kMillisecond, [this, healed] { look_whether_equal(healed); });
  }
}

std::uint64_t Rerun::committed() {
  std::uint64_t most = 0;
  for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
    cluster_.status(node, [&](Result<StatusResult> status) {
      if (status) most = std::max(most, status->committed);
    });
  }
  return most;
}

bool Rerun::has_all_before(Micros moment, std::uint64_t committed) {
  bool all = true;
  for (const std::uint32_t node : members_) {
    cluster_.status(node, [&](Result<StatusResult> status) {
      const bool has = status && (out_.options.mode == Mode::kCp
                                      ? status->applied >= committed
                                      : status->complete_age >= 0 &&
                                            status->complete_age <= time_.now() - moment);
      all = all && has;
    });
  }
  return all;
}

// Whoever is still apart comes together now: else nothing could be said of what is left.
void Rerun::settle() {
  for (const auto& [a, b] : std::set(apart_)) change({.at = 0, .a = a, .b = b, .works = true});
  run_while_waiting(kSettlePatience, [this] { return clients_->open() + commands_.open() == 0; });
  const Micros end = time_.now();
  run_while_waiting(kSettlePatience,
                    [this, end, most = committed()] { return has_all_before(end, most); });
}

void Rerun::judge(const History& history) {
  const ReplayedCommands::Totals& commands = commands_.totals();
  out_.counts = counts_of(history, commands.counts);
  out_.counts.refused += still_refused_;
  out_.stale_reads = commands.stale_reads;
  out_.accounts.survived = commands.counts.accepted - commands.overwritten;
  out_.accounts.superseded = commands.overwritten;
  const Dump dump = cluster_.mode() == Mode::kCp ? final_dump() : Dump();
  // Texts and numbers have accounts of different kinds.
  std::set<std::string> numbers;
  for (const Operation& op : history) {
    if (op.kind == OpKind::kAdd) numbers.insert(op.key);
  }
  for (const bool number : {false, true}) {
    History part;
    std::ranges::copy_if(history, std::back_inserter(part),
                         [&](const Operation& op) { return numbers.contains(op.key) == number; });
    if (part.empty()) continue;
    out_.stale_reads +=
        count_marked_reads(part, number ? find_short_reads(part) : find_stale_reads(part)).stale;
    if (cluster_.mode() != Mode::kCp) continue;
    std::vector<FinalState> nodes(1);
    for (const Operation& op : part) {
      if (const auto row = dump.find(op.key); row != dump.end()) nodes[0].dump.insert(*row);
    }
    const Accounts settled =
        number ? settle_additions(Mode::kCp, part, nodes) : settle_accounts(Mode::kCp, part, nodes);
    out_.accounts.survived += settled.survived;
    out_.accounts.superseded += settled.superseded;
    out_.accounts.unaccounted += settled.unaccounted;
  }
}

Dump Rerun::final_dump() {
  auto dump = std::make_shared<std::unique_ptr<Dump>>();
  ReplicaReader reader(cluster_, ValueType::kRegister);
  reader.dump(*members_.begin(), true, [dump](std::unique_ptr<Dump> got) { dump->swap(got); });
  if (run_while_waiting(kSettlePatience, [&] { return *dump != nullptr; }))
    return std::move(**dump);
  out_.failure = "a node did not report its final state";
  return {};
}

std::map<std::string, WriteFate> Rerun::ledger() {
  std::map<std::string, WriteFate> fates;
  const auto note = [&](const std::vector<std::string>& ids, WriteFate fate) {
    for (const std::string& id : ids) {
      WriteFate& first = fates.try_emplace(id, fate).first->second;
      first = std::min(first, fate);
    }
  };
  for (const auto& [name, books] : ask_members<BooksResult>(BooksRequest{})) {
    note(books.survived, WriteFate::kSurvived);
    note(books.expired, WriteFate::kExpired);
    note(books.superseded, WriteFate::kSuperseded);
    note(books.lost, WriteFate::kLost);
    note(books.merged, WriteFate::kMerged);
  }
  return fates;
}

// Counts like heal-report: a command makes one write for each element that it changes.
void Rerun::judge_by_ledger(const History& history) {
  std::map<std::string, WriteFate> fates = ledger();
  std::map<std::string, std::int64_t> last_acknowledged;  // by NAME:INCARNATION
  const auto split = [](const std::string& id) {
    const std::size_t colon = id.rfind(':');
    return std::pair(id.substr(0, colon), number_in(id.substr(colon + 1)));
  };
  const auto acknowledge = [&](const std::string& id) {
    fates.emplace(id, WriteFate::kNowhere);
    const auto [writer, sequence] = split(id);
    last_acknowledged[writer] = std::max(last_acknowledged[writer], sequence);
  };
  for (const std::string& id : commands_.totals().write_ids) acknowledge(id);
  for (const Operation& op : history) {
    if (op.acknowledged() && !op.write_id.empty()) acknowledge(op.write_id);
  }
  std::map<WriteFate, std::uint64_t> counts;
  for (const auto& [id, fate] : fates) {
    const auto [writer, sequence] = split(id);
    if (sequence <= last_acknowledged[writer]) ++counts[fate];  // later writes are the cleanup
  }
  out_.accounts.survived = counts[WriteFate::kSurvived];
  out_.accounts.expired = counts[WriteFate::kExpired];
  out_.accounts.superseded = counts[WriteFate::kSuperseded];
  out_.accounts.lost = counts[WriteFate::kLost];
  out_.accounts.merged = counts[WriteFate::kMerged];
  out_.accounts.unaccounted = counts[WriteFate::kNowhere];
}

void Rerun::report_heals() {
  for (const node::Cut& cut : node::cuts_of(ask_members<EpisodesResult>(EpisodesRequest{}))) {
    node::HealReport report{.cut = cut};
    for (const FatesRequest& question : node::questions_of(cut)) {
      std::vector<FatesResult> answers;
      for (auto& [name, fates] : ask_members<FatesResult>(question)) {
        answers.push_back(std::move(fates));
      }
      if (!node::add_answers(question, answers, report)) {
        out_.failure = "a node returned an incomplete write ledger";
      }
    }
    if (cut.count() > 0) out_.heal_reports.push_back(std::move(report));
  }
}

}  // namespace

WhatIf run_what_if(const Incident& incident, WhatIfOptions options) {
  if (incident.plan) return compare_again(*incident.plan, options);
  return Rerun(incident, options).run();
}

}  // namespace capstan::lab
