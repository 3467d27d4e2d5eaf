#include "lab/report/scorecard.h"

#include <algorithm>

#include "lab/report/formatted.h"
#include "lab/report/report_page.h"
#include "lab/run/client_transport.h"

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
std::string text_row(const ScoreRow& row, std::size_t ap_width) {
  if (row.cp.empty() && row.ap.empty()) return row.label + '\n';
  const std::string cells = row.cp + right(row.ap, ap_width);
  if (row.label.size() + cells.size() >= kWidth) {
    return row.label + '\n' + right(cells, kWidth) + '\n';
  }
  return row.label + right(cells, kWidth - row.label.size()) + '\n';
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
  const double percent =
      100.0 * static_cast<double>(stale.stale) / static_cast<double>(stale.reads);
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

using Rows = std::vector<ScoreRow>;

std::string percentiles_text(const Latency& latency) {
  return latency.count() == 0 ? "-" : two_durations(latency.p50(), latency.p99());
}

void add_latency_rows(const PhaseFigures& cp, const PhaseFigures& ap, bool by_node, Rows& rows) {
  const auto add = [&](const char* label, Latency ReadWriteLatency::* kind) {
    rows.push_back({label, percentiles_text(cp.latency.*kind), percentiles_text(ap.latency.*kind)});
    for (std::uint32_t node = 0; by_node && node < cp.nodes.size(); ++node) {
      rows.push_back({"    at " + node_name(node), percentiles_text(cp.nodes[node].*kind),
                      percentiles_text(ap.nodes[node].*kind)});
    }
  };
  add("  write latency p50 / p99", &ReadWriteLatency::writes);
  add("  read latency p50 / p99", &ReadWriteLatency::reads);
}

std::string stale_share_text(const Visibility& visibility, Micros from, Micros to) {
  StaleReads sum;
  for (const VisibilityBucket& bucket : visibility.buckets) {
    if (bucket.from < from || bucket.from >= to) continue;
    sum.reads += bucket.reads;
    sum.stale += bucket.stale;
  }
  if (sum.reads == 0) return "-";
  const double percent = 100.0 * static_cast<double>(sum.stale) / static_cast<double>(sum.reads);
  return formatted("%.1f", percent) + " % of " + number(sum.reads);
}

// The t-visibility curve in three ranges. Their bounds are bucket bounds around the last stale
// read.
void add_visibility_rows(const Visibility& cp, const Visibility& ap, Rows& rows) {
  const Visibility& slower = cp.stale_until > ap.stale_until ? cp : ap;
  const auto last = std::ranges::find_if(slower.buckets, [&](const VisibilityBucket& bucket) {
    return bucket.from <= slower.stale_until && slower.stale_until < bucket.to;
  });
  if (last == slower.buckets.end()) return;
  const auto add = [&](const std::string& range, Micros from, Micros to) {
    rows.push_back({"    " + range + " after a remote write", stale_share_text(cp, from, to),
                    stale_share_text(ap, from, to)});
  };
  if (last->from > 0) add("under " + duration_text(last->from), 0, last->from);
  add(duration_text(last->from) + " to " + duration_text(last->to), last->from, last->to);
  add("over " + duration_text(last->to), last->to, Operation::kNever);
}

void add_healthy_rows(const RunRecord& record, const Figures& figures, Rows& rows) {
  const PhaseFigures &cp = figures.cp.healthy, &ap = figures.ap.healthy;
  const bool whole_run = figures.cp.faults.empty();
  const bool detailed = whole_run || record.plan.links.longest() > 0;
  rows.push_back({"healthy cluster"});
  if (whole_run) {
    rows.push_back({"  writes accepted", part_of(cp.total.accepted, cp.total.writes),
                    part_of(ap.total.accepted, ap.total.writes)});
    rows.push_back({"  reads answered", part_of(cp.total.reads_answered, cp.total.reads),
                    part_of(ap.total.reads_answered, ap.total.reads)});
  }
  add_latency_rows(cp, ap, detailed, rows);
  rows.push_back({"  stale reads", stale_text(cp.stale), stale_text(ap.stale)});
  if (detailed) add_visibility_rows(cp.visibility, ap.visibility, rows);
  rows.push_back({"  durability of an acknowledged write", record.cp.replicas.durability,
                  record.ap.replicas.durability});
}

// What a side was answered. One with a majority is asked how long nothing went through, one without
// how it was told so.
void side_rows(const SideFigures& cp, const SideFigures& ap, std::size_t name_width, Rows& rows) {
  std::string name = names_of(cp.nodes);
  name.resize(name_width, ' ');
  const std::string indent(name_width + 2, ' ');
  const auto add_if_any = [&](const char* label, std::uint64_t SideFigures::* count) {
    if (cp.*count + ap.*count == 0) return;
    rows.push_back({indent + label, number(cp.*count), number(ap.*count)});
  };
  rows.push_back({"  " + name + "writes accepted", part_of(cp.accepted, cp.writes),
                  part_of(ap.accepted, ap.writes)});
  add_if_any("  delayed until the heal", &SideFigures::writes_late);
  if (!cp.majority || cp.refused + cp.unknown + ap.refused + ap.unknown > 0) {
    rows.push_back({indent + "  refused / unknown", slash(cp.refused, cp.unknown),
                    slash(ap.refused, ap.unknown)});
  }
  add_if_any("    no stock or no local rights", &SideFigures::sold_out);
  if (cp.majority) {
    rows.push_back({indent + "  longest write outage", duration_text(cp.longest_silence),
                    duration_text(ap.longest_silence)});
  } else {
    rows.push_back({indent + "  refusal latency p99", duration_text(cp.refusal_p99),
                    duration_text(ap.refusal_p99)});
  }
  rows.push_back({indent + "reads answered", part_of(cp.reads_answered, cp.reads),
                  part_of(ap.reads_answered, ap.reads)});
  add_if_any("  delayed until the heal", &SideFigures::reads_late);
  add_if_any("  refused", &SideFigures::reads_refused);
}

// "partition: n1 | n2 n3"
std::string fault_heading(const FaultWindow& window) {
  return (window.fault == Fault::kCut ? "partition: " : "fault: ") +
         fault_text(window.fault, window.sides);
}

void during_the_cut(const ModeFigures& cp, const ModeFigures& ap, Rows& rows) {
  const bool several = cp.faults.size() > 1;
  for (std::size_t n = 0; n < cp.faults.size(); ++n) {
    const FaultFigures& fault = cp.faults[n];
    const FaultWindow& window = fault.window;
    if (several) {
      rows.push_back({fault_heading(window) + ", " + duration_text(window.from) + " to " +
                      duration_text(window.to)});
    } else {
      rows.push_back({window.fault == Fault::kCut ? "during the partition" : "during the fault"});
    }
    std::size_t name_width = 10;
    for (const SideFigures& side : fault.sides) {
      name_width = std::max(name_width, names_of(side.nodes).size() + 2);
    }
    for (std::size_t i = 0; i < fault.sides.size(); ++i) {
      side_rows(fault.sides[i], ap.faults[n].sides[i], name_width, rows);
    }
  }
  if (several) rows.push_back({"during all faults"});
  add_latency_rows(cp.faulted, ap.faulted, false, rows);
  rows.push_back({"  stale reads", stale_text(cp.faulted.stale), stale_text(ap.faulted.stale)});
  rows.push_back(
      {"  divergent keys", keys_text(cp.keys_with_two_values), keys_text(ap.keys_with_two_values)});
}

// "  time until n1 is writable / converged"
std::string again_label(const Sides& sides) {
  if (!majority_side(sides)) return "  time until all are writable / converged";
  const Side nodes = cut_off(sides);
  return "  time until " + names_of(nodes) + (nodes.size() == 1 ? " is" : " are") +
         " writable / converged";
}

void after_the_heal(const ModeFigures& cp, const ModeFigures& ap, Rows& rows) {
  const auto again = [](const ModeFigures& mode) {
    return duration_text(mode.correct_after) + " / " + duration_text(mode.equal_after);
  };
  rows.push_back({"after the heal"});
  const auto last = std::ranges::max_element(
      cp.faults, {}, [](const FaultFigures& fault) { return fault.window.to; });
  rows.push_back({again_label(last->window.sides), again(cp), again(ap)});
  rows.push_back(
      {"  reconciliation traffic", bytes_text(cp.reconcile_bytes), bytes_text(ap.reconcile_bytes)});
}

void add_ledger_rows(const ModeFigures& cp, const ModeFigures& ap, Rows& rows) {
  rows.push_back({"whole run"});
  if (!cp.faults.empty()) {
    rows.push_back({"  stale reads", stale_text(cp.stale_overall), stale_text(ap.stale_overall)});
  }
  rows.push_back({"  acknowledged writes", number(cp.accounts.acknowledged),
                  number(ap.accounts.acknowledged)});
  rows.push_back({"    survived / superseded / merged / expired", fates_text(cp.accounts),
                  fates_text(ap.accounts)});
  rows.push_back(
      {"    lost to a concurrent write", number(cp.accounts.lost), number(ap.accounts.lost)});
  rows.push_back({"  unknown outcome: applied / not applied", unknown_text(cp.accounts),
                  unknown_text(ap.accounts)});
}

void checks(ValueType type, const Figures& figures, Rows& rows) {
  const ModeFigures& cp = figures.cp;
  const ModeFigures& ap = figures.ap;
  const auto text = [](Verdict verdict) { return std::string(to_text(verdict)); };
  rows.push_back({"checks"});
  rows.push_back(
      {type == ValueType::kRegister ? "  linearizable" : "  reads include all acknowledged writes",
       text(cp.linearizable.verdict), ap.mode == Mode::kCp ? text(ap.linearizable.verdict) : "-"});
  if (ap.mode == Mode::kAp) rows.push_back({"  causally consistent", "-", text(ap.causal.verdict)});
  rows.push_back(
      {"  replicas converged", text(cp.convergence.verdict), text(ap.convergence.verdict)});
  rows.push_back({"  every acknowledged write accounted for", accounted_text(cp.accounts),
                  accounted_text(ap.accounts)});
  if (figures.cut_was_real != Verdict::kYes) {
    rows.push_back(
        {"  the fault had an effect", text(figures.cut_was_real), text(figures.cut_was_real)});
  }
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

std::string duration_text(Micros micros) {
  if (micros < 0) return "-";
  const double ms = in_millis(micros);
  if (ms < 100) return formatted("%.1f ms", ms);
  if (ms < 999.5) return formatted("%.0f ms", ms);
  if (ms < 10'000) return formatted("%.1f s", ms / 1000);
  return formatted("%.0f s", ms / 1000);
}

std::string bytes_text(std::int64_t bytes) {
  if (bytes < 0) return "-";
  const auto b = static_cast<double>(bytes);
  if (b < 1000) return formatted("%.0f B", b);
  if (b < 1e6) return formatted("%.0f KB", b / 1e3);
  return formatted("%.1f MB", b / 1e6);
}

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
      out += name + ": the replicas did not converge: " + mode.convergence.detail + '\n';
    }
    if (mode.accounts.verdict != Verdict::kYes) {
      out += name + ": not every write is accounted for\n" + indented(mode.accounts.detail);
    }
  }
  if (figures.cut_was_real != Verdict::kYes) {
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
  if (record.plan.links.longest() == 0) return title;
  return title + formatted(", RTT %g ms", in_millis(record.plan.links.longest()));
}

std::vector<ScoreRow> score_rows(const RunRecord& record, const Figures& figures) {
  const ModeFigures& cp = figures.cp;
  const ModeFigures& ap = figures.ap;
  Rows rows;
  add_healthy_rows(record, figures, rows);
  if (!cp.faults.empty() && cp.faults.size() == ap.faults.size()) {
    during_the_cut(cp, ap, rows);
    after_the_heal(cp, ap, rows);
  }
  add_ledger_rows(cp, ap, rows);
  checks(record.plan.type, figures, rows);
  return rows;
}

std::string scorecard(const RunRecord& record, const Figures& figures) {
  const Rows rows = score_rows(record, figures);
  std::size_t ap_width = kApWidth;
  for (const ScoreRow& row : rows) ap_width = std::max(ap_width, row.ap.size() + kCellGap);
  std::string out = text_row({score_title(record), "CP", record.other()}, ap_width);
  out += std::string(kWidth, '-') + '\n';
  for (const ScoreRow& row : rows) out += text_row(row, ap_width);
  const std::string broken = broken_promises(record, figures);
  out += '\n' + (broken.empty() ? verdict_sentences(record, figures) : broken);
  for (const std::string& warning : figures.warnings) out += '\n' + wrapped("Warning: " + warning);
  return out;
}

}  // namespace capstan::lab
