#include "lab/report/scorecard.h"

#include <algorithm>

#include "lab/report/figure_table.h"
#include "lab/report/formatted.h"
#include "lab/run/client_transport.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kWidth = 81;
constexpr std::size_t kApWidth = 14, kCellGap = 2;

std::string right(std::string text, std::size_t width) {
  if (text.size() < width) text.insert(0, width - text.size(), ' ');
  return text;
}

// A label, and one right-aligned cell for each mode. The cells move to the next line if the label
// leaves no room for them.
std::string text_row(const std::vector<std::string>& row, std::size_t ap_width) {
  const std::string& label = row.front();
  if (row.size() == 1) return label + '\n';
  const std::string cells = row[1] + right(row[2], ap_width);
  if (label.size() + cells.size() >= kWidth) return label + '\n' + right(cells, kWidth) + '\n';
  return label + right(cells, kWidth - label.size()) + '\n';
}

std::string slash(std::uint64_t a, std::uint64_t b) {
  return std::to_string(a) + " / " + std::to_string(b);
}
std::string number(std::uint64_t n) { return std::to_string(n); }

// "1.1 / 3.0 ms": two durations with one unit, that of the larger, if both can be told in it.
std::string two_durations(Micros a, Micros b) {
  if (b >= kSecond && a < 100 * kMillisecond) return duration_text(a) + " / " + duration_text(b);
  const bool seconds = b >= kSecond;
  const auto unit = static_cast<double>(seconds ? kSecond : kMillisecond);
  return formatted("%.1f", static_cast<double>(a) / unit) + " / " +
         formatted("%.1f", static_cast<double>(b) / unit) + (seconds ? " s" : " ms");
}

std::string stale_text(const StaleReads& stale) {
  if (stale.stale == 0) return "0";
  const double percent = percent_of(stale.stale, stale.reads);
  return number(stale.stale) + " (" + formatted(percent < 1 ? "%.1f" : "%.0f", percent) + " %)";
}

std::string counted(std::uint64_t n, const char* what) {
  return number(n) + ' ' + what + (n == 1 ? "" : "s");
}

std::string writes_of(std::uint64_t part, std::uint64_t whole) {
  return number(part) + " of " + counted(whole, "write");
}

std::string wrapped(const std::string& text) { return plain_paragraph(text, kWidth); }

std::string keys_text(std::uint64_t keys) { return keys == 0 ? "0" : counted(keys, "key"); }

std::string fates_text(const Accounts& a) {
  return number(a.survived) + '/' + number(a.superseded) + '/' + number(a.merged) + '/' +
         number(a.expired);
}

std::string unknown_text(const Accounts& a) {
  if (a.unknown == 0) return "-";
  std::string text = slash(a.unknown_applied, a.unknown_not_applied);
  if (a.unknown_undecided > 0) text += " (" + number(a.unknown_undecided) + "?)";
  return text;
}

std::string accounted_text(const Accounts& a) {
  const std::string sums = number(a.accounted()) + '/' + number(a.acknowledged);
  return a.verdict == Verdict::kYes ? sums : std::string(to_text(a.verdict)) + ' ' + sums;
}

using ScoreTable = FigureTable<ModeFigures>;

std::string percentiles_text(const Latency& latency) {
  return latency.count() == 0 ? "-" : two_durations(latency.p50(), latency.p99());
}

// The latency of all nodes, and that of the first `nodes` ones.
void add_latency_rows(PhaseFigures ModeFigures::* phase, std::uint32_t nodes, ScoreTable& table) {
  const auto add = [&](const char* label, Latency ReadWriteLatency::* kind) {
    table.row(label, [&](const auto& f) { return percentiles_text((f.*phase).latency.*kind); });
    for (std::uint32_t node = 0; node < nodes; ++node) {
      table.row("  at " + node_name(node),
                [&](const auto& f) { return percentiles_text((f.*phase).nodes[node].*kind); });
    }
  };
  add("write latency p50 / p99", &ReadWriteLatency::writes);
  add("read latency p50 / p99", &ReadWriteLatency::reads);
}

std::string stale_share_text(const Visibility& visibility, Micros from, Micros to) {
  StaleReads sum;
  for (const VisibilityBucket& bucket : visibility.buckets) {
    if (bucket.from < from || bucket.from >= to) continue;
    sum.reads += bucket.reads;
    sum.stale += bucket.stale;
  }
  if (sum.reads == 0) return "-";
  return formatted("%.1f", percent_of(sum.stale, sum.reads)) + " % of " + number(sum.reads);
}

// The t-visibility curve in three ranges. Their bounds are bucket bounds around the last stale
// read.
void add_visibility_rows(const Visibility& cp, const Visibility& ap, ScoreTable& table) {
  const Visibility& slower = cp.stale_until > ap.stale_until ? cp : ap;
  const auto last = std::ranges::find_if(slower.buckets, [&](const VisibilityBucket& bucket) {
    return bucket.from <= slower.stale_until && slower.stale_until < bucket.to;
  });
  if (last == slower.buckets.end()) return;
  const auto add = [&](const std::string& range, Micros from, Micros to) {
    table.row("  " + range + " after a remote write",
              [&](const auto& f) { return stale_share_text(f.healthy.visibility, from, to); });
  };
  if (last->from > 0) add("under " + duration_text(last->from), 0, last->from);
  add(duration_text(last->from) + " to " + duration_text(last->to), last->from, last->to);
  add("over " + duration_text(last->to), last->to, Operation::kNever);
}

std::string accepted_text(const SideFigures& side) { return part_of(side.accepted, side.writes); }
std::string answered_text(const SideFigures& side) {
  return part_of(side.reads_answered, side.reads);
}

void add_healthy_rows(const PlanOptions& plan, const Figures& figures, ScoreTable& table) {
  const bool whole_run = figures.cp.faults.empty();
  const bool detailed = whole_run || plan.links.longest() > 0;
  table.heading("healthy cluster");
  if (whole_run) {
    table.row("writes accepted", [](const auto& f) { return accepted_text(f.healthy.total); });
    table.row("reads answered", [](const auto& f) { return answered_text(f.healthy.total); });
  }
  add_latency_rows(&ModeFigures::healthy, detailed ? plan.nodes : 0, table);
  table.row("stale reads", [](const auto& f) { return stale_text(f.healthy.stale); });
  if (detailed)
    add_visibility_rows(figures.cp.healthy.visibility, figures.ap.healthy.visibility, table);
  table.row("durability of an acknowledged write", &ModeFigures::durability);
}

// The replies to one side. A majority side shows its longest outage, and any other side shows how
// fast it refused.
void side_rows(const Figures& figures,
               const std::function<const SideFigures&(const ModeFigures&)>& side,
               std::size_t name_width, ScoreTable& table) {
  const SideFigures &cp = side(figures.cp), &ap = side(figures.ap);
  std::string name = names_of(cp.nodes);
  name.resize(name_width, ' ');
  const std::string indent(name_width, ' ');
  const auto add_if_any = [&](const char* label, std::uint64_t SideFigures::* count) {
    table.count_if_any(indent + label, [&](const auto& f) { return side(f).*count; });
  };
  table.row(name + "writes accepted", [&](const auto& f) { return accepted_text(side(f)); });
  add_if_any("  delayed until the heal", &SideFigures::writes_late);
  if (!cp.majority || cp.refused + cp.unknown + ap.refused + ap.unknown > 0) {
    table.row(indent + "  refused / unknown",
              [&](const auto& f) { return slash(side(f).refused, side(f).unknown); });
  }
  add_if_any("    no stock or no local rights", &SideFigures::sold_out);
  const auto time = cp.majority ? &SideFigures::longest_silence : &SideFigures::refusal_p99;
  table.row(indent + (cp.majority ? "  longest write outage" : "  refusal latency p99"),
            [&](const auto& f) { return duration_text(side(f).*time); });
  table.row(indent + "reads answered", [&](const auto& f) { return answered_text(side(f)); });
  add_if_any("  delayed until the heal", &SideFigures::reads_late);
  add_if_any("  refused", &SideFigures::reads_refused);
}

// "partition: n1 | n2 n3"
std::string fault_heading(const FaultWindow& window) {
  return (window.fault == Fault::kCut ? "partition: " : "fault: ") +
         fault_text(window.fault, window.sides);
}

void during_the_cut(const Figures& figures, ScoreTable& table) {
  const ModeFigures& cp = figures.cp;
  const bool several = cp.faults.size() > 1;
  for (std::size_t n = 0; n < cp.faults.size(); ++n) {
    const FaultFigures& fault = cp.faults[n];
    const FaultWindow& window = fault.window;
    if (several) {
      table.heading(fault_heading(window) + ", " + duration_text(window.from) + " to " +
                    duration_text(window.to));
    } else {
      table.heading(window.fault == Fault::kCut ? "during the partition" : "during the fault");
    }
    std::size_t name_width = 10;
    for (const SideFigures& side : fault.sides) {
      name_width = std::max(name_width, names_of(side.nodes).size() + 2);
    }
    for (std::size_t i = 0; i < fault.sides.size(); ++i) {
      const auto side = [&](const ModeFigures& f) -> auto& { return f.faults[n].sides[i]; };
      side_rows(figures, side, name_width, table);
    }
  }
  if (several) table.heading("during all faults");
  add_latency_rows(&ModeFigures::faulted, 0, table);
  table.row("stale reads", [](const auto& f) { return stale_text(f.faulted.stale); });
  table.row("divergent keys", [](const auto& f) { return keys_text(f.keys_with_two_values); });
}

// "time until n1 is writable / converged"
std::string again_label(const Sides& sides) {
  if (!majority_side(sides)) return "time until all are writable / converged";
  const Side nodes = cut_off(sides);
  return "time until " + names_of(nodes) + (nodes.size() == 1 ? " is" : " are") +
         " writable / converged";
}

void after_the_heal(const std::vector<FaultWindow>& faults, ScoreTable& table) {
  table.heading("after the heal");
  table.row(again_label(std::ranges::max(faults, {}, &FaultWindow::to).sides), [](const auto& f) {
    return duration_text(f.correct_after) + " / " + duration_text(f.equal_after);
  });
  table.row("reconciliation traffic", [](const auto& f) { return bytes_text(f.reconcile_bytes); });
}

void add_ledger_rows(bool has_fault, ScoreTable& table) {
  table.heading("whole run");
  if (has_fault)
    table.row("stale reads", [](const auto& f) { return stale_text(f.stale_overall); });
  table.count("acknowledged writes", [](const auto& f) { return f.accounts.acknowledged; });
  table.row("  survived / superseded / merged / expired",
            [](const auto& f) { return fates_text(f.accounts); });
  table.count("  lost to a concurrent write", [](const auto& f) { return f.accounts.lost; });
  table.row("unknown outcome: applied / not applied",
            [](const auto& f) { return unknown_text(f.accounts); });
}

void checks(ValueType type, const Figures& figures, ScoreTable& table) {
  const auto text = [](Verdict verdict) { return std::string(to_text(verdict)); };
  table.heading("checks");
  table.row(
      type == ValueType::kRegister ? "linearizable" : "reads include all acknowledged writes",
      [&](const auto& f) { return f.mode == Mode::kCp ? text(f.linearizable.verdict) : "-"; });
  if (figures.ap.mode == Mode::kAp) {
    table.row("causally consistent",
              [&](const auto& f) { return f.mode == Mode::kAp ? text(f.causal.verdict) : "-"; });
  }
  table.row("replicas converged", [&](const auto& f) { return text(f.convergence.verdict); });
  table.row("every acknowledged write accounted for",
            [](const auto& f) { return accounted_text(f.accounts); });
  if (figures.cut_was_real != Verdict::kYes)
    table.row("the fault had an effect", [&](const auto&) { return text(figures.cut_was_real); });
}

std::string indented(const std::string& text) {
  std::string out = "  ";
  for (char c : text) {
    out += c;
    if (c == '\n') out += "  ";
  }
  out.erase(out.find_last_not_of(" \n") + 1);
  return out + '\n';
}

}  // namespace

std::string event_line(const Event& event) {
  std::string line =
      formatted("  %5.1f s  %-6s ", in_seconds(event.at), event.who.c_str()) + event.text;
  line.erase(line.find_last_not_of(' ') + 1);
  return line + '\n';
}

// Both give up the same; what differs is when a client hears of it.
static std::string etcd_sentence(const Figures& figures) {
  const auto failures = [](const std::string& name, const SideFigures& side) {
    const Micros longest = std::max(side.refusal_p99, side.unknown_max);
    // The client's timer has a resolution of milliseconds and can start before the request.
    if (longest > kClientPatience - 100 * kMillisecond) {
      return name + " left writes unanswered until the client's " + duration_text(kClientPatience) +
             " timeout.";
    }
    if (longest >= 0)
      return name + " reported failed writes within " + duration_text(longest) + '.';
    return name + " reported no failure and delayed " + counted(side.writes_late, "write") +
           " until the heal.";
  };
  return failures("Capstan", figures.cp.alone) + ' ' + failures("etcd", figures.ap.alone) +
         " Both used the same heartbeat interval, election timeout and client timeout.";
}

static std::string in_the_end(ValueType type, const Accounts& ap) {
  switch (type) {
    case ValueType::kRegister:
      if (ap.lost == 0) return "no acknowledged write was lost.";
      return counted(ap.lost, "acknowledged write") + (ap.lost == 1 ? " was" : " were") +
             " lost to concurrent writes. The conflict log keeps the lost values. CRDT counters "
             "and sets lose no updates: try --type counter.";
    case ValueType::kCounter:
    case ValueType::kFloat:
      return "the final counters include all " + counted(ap.merged, "acknowledged increment") + '.';
    case ValueType::kSet:
      return "the final sets contain all " + counted(ap.merged, "acknowledged element") + '.';
    case ValueType::kList:
      return "the final lists contain all " + counted(ap.merged, "acknowledged element") + '.';
    case ValueType::kSiblings:
      return "no write was lost (" + counted(ap.superseded, "value") + " superseded, " +
             std::to_string(ap.merged) + " kept).";
    case ValueType::kBounded:
      return "no counter fell below zero after " + counted(ap.merged, "decrement") + '.';
  }
  return "";
}

static std::string healthy_sentences(const RunRecord& record, const Figures& figures) {
  const auto median = [](const ModeFigures& mode) {
    const Micros p50 = mode.healthy.latency.writes.p50();
    return p50 < 0 ? "-" : formatted("%.1f ms", in_millis(p50));
  };
  std::string out = "Without a fault, the median write took " + median(figures.cp) + " in CP and " +
                    median(figures.ap) + " in " + record.other() + '.';
  if (record.plan.against_etcd) return out;
  const PhaseFigures& ap = figures.ap.healthy;
  out += " In AP, " + part_of(ap.stale.stale, ap.stale.reads) + " reads were stale";
  if (ap.visibility.stale_until >= 0) {
    out += ", up to " + duration_text(ap.visibility.stale_until) + " after a write";
  }
  return out + ", and " + in_the_end(record.plan.type, figures.ap.accounts);
}

static std::string timeline_sentences(const RunRecord& record, const Figures& figures) {
  const SideFigures &cp = figures.cp.faulted.total, &ap = figures.ap.faulted.total;
  return "During " + counted(figures.cp.faults.size(), "fault") + ", CP accepted " +
         part_of(cp.accepted, cp.writes) + " writes and lost none. " + record.other() +
         " accepted " + part_of(ap.accepted, ap.writes) + ", and " +
         in_the_end(record.plan.type, figures.ap.accounts);
}

std::string verdict_sentences(const RunRecord& record, const Figures& figures) {
  if (figures.verdict != Verdict::kYes) return "";
  if (figures.cp.faults.empty()) return wrapped(healthy_sentences(record, figures));
  if (record.cp.faults.size() > 1) return wrapped(timeline_sentences(record, figures));
  const Micros cut = record.cp.faults.front().length();
  const std::string seconds = formatted("%.1f s", in_seconds(cut));
  if (record.plan.fault == Fault::kSlowDisk) {
    const std::string who = names_of(record.plan.sides.front());
    return wrapped("The slowest accepted write through " + who + " took " +
                   duration_text(figures.cp.alone.longest_wait) +
                   " in CP, which waits for a majority of disks, and " +
                   duration_text(figures.ap.alone.longest_wait) +
                   " in AP, which waits for the local disk.");
  }
  const bool bridge = record.plan.fault == Fault::kBridge;
  const bool has_majority = majority_side(record.plan.sides) && !bridge;
  const std::string minority = names_of(cut_off(record.plan.sides), ", ");
  const auto availability = [&](const ModeFigures& mode, const std::string& when) {
    const SideFigures& all = mode.faulted.total;
    if (all.accepted == all.writes) return " accepted every write" + when;
    if (!has_majority) return " accepted " + writes_of(all.accepted, all.writes) + when;
    const SideFigures& most = *std::ranges::find_if(mode.sides, &SideFigures::majority);
    const std::uint64_t sent = all.writes - most.writes, accepted = all.accepted - most.accepted;
    std::string text =
        " did not accept " + writes_of(sent - accepted, sent) + " sent to " + minority + when;
    if (most.accepted == most.writes) return text;
    return text + ", nor " + part_of(most.writes - most.accepted, most.writes) +
           " sent to the others,";
  };
  std::string out, when;
  if (has_majority) {
    when = " during the " + seconds + (record.plan.fault == Fault::kCut ? " partition" : " fault");
  } else {
    out = (bridge ? "Only " + node_name(record.plan.nodes - 1) + " could reach all nodes"
                  : std::string("No side had a majority")) +
          " for " + seconds + ". ";
  }
  out += "CP" + availability(figures.cp, when) + " and lost no acknowledged write. ";
  if (record.plan.against_etcd) return wrapped(out + etcd_sentence(figures));
  out += "AP" + availability(figures.ap, "");
  if (out.ends_with(',')) out.pop_back();
  out += "; ";
  if (const std::uint64_t keys = figures.ap.keys_with_two_values; keys > 0) {
    out += counted(keys, "key") + " diverged, and ";
  }
  return wrapped(out + in_the_end(record.plan.type, figures.ap.accounts));
}

std::string broken_promises(const RunRecord& record, const Figures& figures) {
  std::string out;
  for (const WorkloadRun* run : {&record.cp, &record.ap}) {
    const ModeFigures& mode = run == &record.cp ? figures.cp : figures.ap;
    const std::string name = record.name_of(*run);
    for (const std::string& problem : run->problems) out += name + ": " + problem + '\n';
    if (run->mode() == Mode::kCp && mode.linearizable.verdict != Verdict::kYes) {
      out += name + ": linearizable: " + std::string(to_text(mode.linearizable.verdict)) + '\n' +
             indented(mode.linearizable.counterexample);
    }
    if (mode.causal.verdict == Verdict::kNo) {
      out += name + ": causally consistent: no\n" + indented(mode.causal.evidence());
    }
    if (mode.convergence.verdict != Verdict::kYes) {
      out += name +
             (mode.convergence.verdict == Verdict::kNo ? ": the replicas did not converge: "
                                                       : ": convergence is undecided: ") +
             mode.convergence.detail + '\n';
    }
    if (mode.accounts.verdict != Verdict::kYes) {
      out += name +
             (mode.accounts.verdict == Verdict::kNo
                  ? ": not every write is accounted for\n"
                  : ": the final status of the writes is undecided\n") +
             indented(mode.accounts.detail);
    }
  }
  if (figures.cut_was_real == Verdict::kUnknown) {
    out += "the fault was not measured: it was confirmed late or never, or met no write\n";
  } else if (figures.cut_was_real == Verdict::kNo) {
    out += "the fault had no effect: CP refused no write and no key diverged in AP\n";
  }
  if (!out.empty()) out += "to reproduce: " + record.plan.command + '\n';
  return out;
}

std::string score_title(const RunRecord& record) {
  const PlanOptions& plan = record.plan;
  const std::vector<FaultWindow>& faults = record.cp.faults;
  std::string title = "Same load and seed, ";
  if (faults.empty()) {
    title += "no fault";
  } else if (faults.size() > 1) {
    title += counted(faults.size(), "fault");
  } else {
    title += fault_heading(faults.front()) + " for " +
             formatted("%.1f s", in_seconds(plan.heal_at - plan.cut_at));
  }
  if (plan.links.bits_per_second > 0)
    title += ", " + node::bandwidth_text(plan.links.bits_per_second);
  if (record.plan.links.longest() == 0) return title;
  return title + formatted(", RTT %g ms", in_millis(record.plan.links.longest()));
}

ReportTable score_table(const RunRecord& record, const Figures& figures) {
  ScoreTable table;
  table.add_column("CP", figures.cp);
  table.add_column(record.other(), figures.ap);
  add_healthy_rows(record.plan, figures, table);
  const bool has_fault = !figures.cp.faults.empty();
  if (has_fault && figures.cp.faults.size() == figures.ap.faults.size()) {
    during_the_cut(figures, table);
    after_the_heal(record.cp.faults, table);
  }
  add_ledger_rows(has_fault, table);
  checks(record.plan.type, figures, table);
  return table.table();
}

std::string scorecard(const RunRecord& record, const Figures& figures) {
  const auto rows = score_table(record, figures).rows;
  std::size_t ap_width = kApWidth;
  for (const auto& row : rows) {
    if (row.size() > 1) ap_width = std::max(ap_width, row.back().size() + kCellGap);
  }
  std::string out = text_row({score_title(record), "CP", record.other()}, ap_width);
  out += std::string(kWidth, '-') + '\n';
  for (const auto& row : rows) out += text_row(row, ap_width);
  const std::string broken = broken_promises(record, figures);
  out += '\n' + (broken.empty() ? verdict_sentences(record, figures) : broken);
  for (const std::string& warning : figures.warnings) out += '\n' + wrapped("Warning: " + warning);
  return out;
}

}  // namespace capstan::lab
