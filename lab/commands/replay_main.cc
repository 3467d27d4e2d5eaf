// capstan replay: an outage again, in the other mode.
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <sstream>
#include <string>
#include <vector>

#include "cli/subcommand.h"
#include "core/util/trace.h"
#include "lab/commands/what_if.h"
#include "lab/report/formatted.h"
#include "lab/run/child_process.h"
#include "lab/run/user_input.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kReplayOptions[] = {
    {"as", OptionKind::kText, "MODE,...", "", "",
     "comma-separated list of cp, ap and ap:counter, which replays writes as increments (default: "
     "the other mode)",
     "", false, node::kAnyCase},
    {"prefix", OptionKind::kText, "PREFIX", "", "",
     "replay only the keys with this prefix, such as one keyspace"},
    {"json", OptionKind::kSwitch, "", "", "", "print JSON"},
};

constexpr WriteFate kReplayedFates[] = {WriteFate::kSurvived, WriteFate::kSuperseded,
                                        WriteFate::kMerged, WriteFate::kLost, WriteFate::kExpired};

// Empty: a word of it is none of them.
std::vector<WhatIfOptions> modes_in(const std::string& text) {
  std::vector<WhatIfOptions> out;
  std::istringstream words(text + ',');
  for (std::string word; std::getline(words, word, ',');) {
    for (const WhatIfOptions& one :
         {WhatIfOptions{.mode = Mode::kCp}, WhatIfOptions{}, WhatIfOptions{.counts = true}}) {
      if (word == one.text()) out.push_back(one);
    }
    if (out.empty() || out.back().text() != word) return {};
  }
  return out;
}

// Who was out of reach of whom, and when.
std::string what_happened(const Incident& incident) {
  if (const auto& plan = incident.plan) {
    if (plan->fault == Fault::kNone) return "no fault";
    return fault_text(plan->fault, plan->sides) + " from " + duration_text(plan->cut_at) + " to " +
           duration_text(plan->heal_at);
  }
  constexpr std::size_t kListedMax = 4;
  const std::vector<IncidentOutage> outages = outages_in(incident);
  std::string text = outages.empty() ? "all nodes were reachable" : "nodes were unreachable";
  for (std::size_t i = 0; i < std::min(outages.size(), kListedMax); ++i) {
    const auto& [from, to] = outages[i];
    text += (i == 0 ? " from " : ", from ") + duration_text(from) + " to " +
            (to ? duration_text(*to) : "the end");
  }
  if (outages.size() > kListedMax)
    text += " (" + std::to_string(outages.size()) + " outages in all)";
  for (const auto& [node, at] : incident.removals) {
    text +=
        "; " + incident.nodes[node] + " was removed at " + duration_text(std::max<Micros>(at, 0));
  }
  return text;
}

// A label, then right-aligned cells.
std::string replay_row(std::string line, const std::vector<std::string>& cells) {
  constexpr std::size_t kLabel = 42, kCell = 14;
  line.resize(std::max(line.size(), kLabel), ' ');
  for (const std::string& cell : cells)
    line += std::string(kCell - std::min(cell.size(), kCell - 1), ' ') + cell;
  return line + '\n';
}

std::string told(const Incident& incident, const std::vector<WhatIf>& runs) {
  const bool recorded =
      incident.counts.reads + incident.counts.accepted + incident.counts.refused > 0;
  std::string table;
  const auto row = [&](const std::string& label, auto was, auto is) {
    std::vector<std::string> cells;
    if (recorded) cells.push_back(was(incident));
    for (const WhatIf& run : runs) cells.push_back(is(run));
    table += replay_row(label, cells);
  };
  const auto counted = [&](const std::string& label, std::uint64_t Incident::Counts::* which) {
    row(
        label, [&](const Incident& it) { return std::to_string(it.counts.*which); },
        [&](const WhatIf& run) { return std::to_string(run.counts.*which); });
  };
  const auto unknown_then = [](const Incident&) { return std::string("-"); };
  const auto accounted = [&](const std::string& label, std::uint64_t Accounts::* which) {
    row(label, unknown_then,
        [&](const WhatIf& run) { return std::to_string(run.accounts.*which); });
  };
  row(
      "", [](const Incident& it) { return "recorded " + std::string(to_text(it.mode)); },
      [](const WhatIf& run) { return "as " + run.options.text(); });
  counted("writes accepted", &Incident::Counts::accepted);
  counted("  refused (not applied)", &Incident::Counts::refused);
  counted("  unknown", &Incident::Counts::unknown);
  counted("reads answered", &Incident::Counts::read);
  row("  stale reads", unknown_then,
      [](const WhatIf& run) { return std::to_string(run.stale_reads); });
  accounted("accepted writes lost to concurrent writes", &Accounts::lost);
  accounted("accepted writes merged", &Accounts::merged);
  accounted("accepted writes unaccounted for", &Accounts::unaccounted);
  const auto healed = [](const WhatIf& run) { return !run.heal_reports.empty(); };
  if (std::ranges::any_of(runs, healed)) {
    row("writes in the last partition (heal-report)", unknown_then, [&](const WhatIf& run) {
      return healed(run) ? std::to_string(run.heal_reports.back().cut.count()) : "-";
    });
    for (const WriteFate fate : kReplayedFates) {
      row("  " + std::string(to_text(fate)), unknown_then, [&](const WhatIf& run) {
        return healed(run) ? std::to_string(run.heal_reports.back().count(fate)) : "-";
      });
    }
  }
  row("time to converge after the last heal", unknown_then,
      [](const WhatIf& run) { return duration_text(run.equal_after); });
  return table;
}

nlohmann::ordered_json json_of(const Incident& incident, const std::vector<WhatIf>& runs) {
  const auto counts = [](const Incident::Counts& of) {
    return nlohmann::ordered_json{{"accepted", of.accepted},
                                  {"refused", of.refused},
                                  {"unknown", of.unknown},
                                  {"reads", of.reads},
                                  {"reads_answered", of.read}};
  };
  nlohmann::ordered_json json{{"v", 1},
                              {"kind", "replay"},
                              {"mode", to_text(incident.mode)},
                              {"nodes", incident.nodes},
                              {"length_us", incident.length},
                              {"conditional_writes", incident.conditional},
                              {"left_out", incident.left_out},
                              {"lacks_commands", incident.lacks_commands},
                              {"recorded", counts(incident.counts)},
                              {"runs", nlohmann::ordered_json::array()}};
  for (const WhatIf& run : runs) {
    nlohmann::ordered_json one{{"as", run.options.text()}};
    one.update(counts(run.counts));
    one.update({{"stale_reads", run.stale_reads},
                {"survived", run.accounts.survived},
                {"superseded", run.accounts.superseded},
                {"merged", run.accounts.merged},
                {"lost", run.accounts.lost},
                {"unaccounted", run.accounts.unaccounted},
                {"equal_after_us", run.equal_after}});
    one["expired"] = run.accounts.expired;
    one["heal_reports"] = nlohmann::ordered_json::array();
    for (const node::HealReport& report : run.heal_reports) {
      nlohmann::ordered_json& entry = one["heal_reports"].emplace_back();
      entry["writes"] = report.cut.count();
      for (const WriteFate fate : kReplayedFates) {
        entry[std::string(to_text(fate))] = report.count(fate);
      }
      entry["unaccounted"] = report.count(WriteFate::kNowhere);
    }
    json["runs"].push_back(std::move(one));
  }
  return json;
}

int replay_command(const node::Invocation& call, const node::Parsed& flags) {
  if (flags.words.empty()) {
    return call.fail("expected the data directories of nodes that ran with serve --record.");
  }
  std::vector<std::string> files, names;
  for (std::string path : path_arguments(flags)) {
    if (std::filesystem::is_directory(path)) path += "/incident.jsonl";
    // What came before, where the file had to begin anew.
    const std::size_t before = files.size();
    for (const std::string& name : {path + ".before", path}) {
      std::string text = file_text(name);
      if (text.empty()) continue;
      files.push_back(std::move(text));
      names.push_back(name);
    }
    if (files.size() == before) return call.fail(path + " is empty or cannot be read.");
  }
  const Result<Incident> incident = read_incident(files, names, flags.text("prefix"));
  if (!incident) return call.fail("invalid recording: " + incident.error().context + '.');
  std::vector<WhatIfOptions> modes{{.mode = incident->mode == Mode::kCp ? Mode::kAp : Mode::kCp}};
  if (flags.has("as")) modes = modes_in(flags.text("as"));
  if (modes.empty()) {
    return call.fail(flags.invalid("as", "a comma-separated list of cp, ap, ap:counter").sentence);
  }

  set_trace_level(Level::kOff);  // the nodes' lines would be this process's
  std::vector<WhatIf> runs;
  for (const WhatIfOptions& mode : modes) {
    runs.push_back(run_what_if(*incident, mode));
    if (runs.back().failure.empty()) continue;
    return call.fail("could not run: " + runs.back().failure, node::kExitUnknown);
  }
  std::string text;
  if (flags.on("json")) {
    text = json_of(*incident, runs).dump(1) + '\n';
  } else {
    text = std::to_string(incident->nodes.size()) + " nodes, " + duration_text(incident->length) +
           "; " + what_happened(*incident) + "\n\n" + told(*incident, runs);
    if (incident->conditional > 0) {
      text += '\n' + std::to_string(incident->conditional) +
              " conditional writes were replayed without conditions. AP mode refuses them.\n";
    }
    if (incident->lacks_commands) {
      text +=
          "\nRelease 0.1.0 recorded updates of sets, hashes and other collections as\n"
          "whole-key writes. AP losses of such updates are overstated.\n";
    }
    for (std::uint32_t node = 0; !incident->plan && node < incident->nodes.size(); ++node) {
      if (incident->recorded_nodes.contains(node)) continue;
      text += "\nNo recording of " + incident->nodes[node] +
              " was given, so its requests and their conflicts are missing.\n";
    }
    if (incident->left_out > 0) {
      text += '\n' + std::to_string(incident->left_out) + " requests were not recorded.\n";
    }
  }
  node::write_text(stdout, text);
  return node::kExitDone;
}

}  // namespace

extern const node::Subcommand kReplayCommand = {
    .name = "replay",
    .group = "Testing",
    .summary = "replay a recorded incident in either mode",
    .options = kReplayOptions,
    .run = replay_command,
    .help = R"(capstan replay DIRECTORY... [FLAGS]

Replays a recorded outage in the other mode, in a deterministic simulation with
the same requests, timing and partitions. Reads the data directories or
incident.jsonl files of nodes run with serve --record, or a compare JSON report.

  capstan replay n1.jsonl n2.jsonl n3.jsonl
  capstan replay /var/lib/capstan --as ap,ap:counter
  capstan replay out/compare-7.json --as cp,ap

Recordings omit values and requests that reached no node.
)"};

}  // namespace capstan::lab
