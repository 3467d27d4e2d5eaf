#include "node/admin/heal_report.h"

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "core/util/limits.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

constexpr std::size_t kRangesAtOnce = 100;
// In the order in which people are told, each with its explanation.
constexpr std::pair<WriteFate, const char*> kToldOf[] = {
    {WriteFate::kSurvived, ""},
    {WriteFate::kSuperseded, "overwritten by causally later writes"},
    {WriteFate::kMerged, "CRDT updates, all included in the merged values"},
    {WriteFate::kLost, "a concurrent write won: capstan conflicts, capstan restore ID"},
    {WriteFate::kExpired, "their keys reached their TTL"}};

std::string local_time(Micros wall, const char* format) {
  const auto seconds = static_cast<std::time_t>(wall / kSecond);
  std::tm parts{};
  localtime_r(&seconds, &parts);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), format, &parts)};
}

// "n1 without n2 n3". Of two sides that miss each other one says it all: the smaller.
std::string sides_text(const Cut& cut) {
  std::map<std::vector<std::string>, std::vector<std::string>> by_away;
  for (const auto& [name, side] : cut.sides) by_away[side.away].push_back(name);
  std::vector<std::pair<std::vector<std::string>, std::vector<std::string>>> shown;  // who, away
  for (const auto& [away, who] : by_away) {
    const auto other = by_away.find(who);
    const bool mirrored = other != by_away.end() && other->second == away;
    const bool smaller = who.size() != away.size() ? who.size() < away.size() : who < away;
    if (!mirrored || smaller) shown.emplace_back(who, away);
  }
  std::ranges::sort(shown);
  return separated_by(", ", shown, [](const auto& side) {
    return separated_by(" ", side.first) + " could not reach " + separated_by(" ", side.second);
  });
}

std::string when_text(const Cut& cut) {
  constexpr const char *kDay = "%Y-%m-%d ", *kTime = "%H:%M:%S";
  const std::string day = local_time(cut.began, kDay), time = local_time(cut.began, kTime);
  if (cut.ended == 0) return "since " + day + time;
  const std::string last_day = local_time(cut.ended, kDay);
  return duration_text(std::max<Micros>(cut.ended - cut.began, 0)) + "  " + day + time + " to " +
         (last_day == day ? "" : last_day) + local_time(cut.ended, kTime);
}

std::string row(const std::string& label, std::uint64_t count, const std::string& rest) {
  constexpr std::size_t kWidth = 21;
  const std::string number = std::to_string(count);
  const std::size_t used = label.size() + number.size();
  return label + std::string(used < kWidth ? kWidth - used : 1, ' ') + number +
         (rest.empty() ? "" : "  " + rest) + "\n";
}

// Why no node that answered can say what became of them.
std::string nowhere_text(const HealReport& report) {
  if (!report.silent.empty()) {
    return "may be recorded only on " + listed(report.silent) + " (unreachable)";
  }
  if (!report.removed.empty()) {
    return "may be recorded only on " + listed(report.removed) + " (removed)";
  }
  if (!report.all_kept) return "no longer retained in the write ledger";
  if (!report.cut.settled) return "still replicating: retry after the replicas converge";
  return "ACKNOWLEDGED, BUT NOT RECORDED ON ANY NODE. This is a bug: keep the data directories and "
         "report it";
}

}  // namespace

std::uint64_t Cut::Side::count() const {
  std::uint64_t sum = 0;
  for (const WriteRange& range : writes) sum += range.upto.value - range.after.value;
  return sum;
}

std::uint64_t Cut::count() const {
  std::uint64_t sum = 0;
  for (const auto& [name, side] : sides) sum += side.count();
  return sum;
}

std::vector<Cut> cuts_of(const std::map<std::string, EpisodesResult>& by_node) {
  using Episode = EpisodesResult::Episode;
  std::vector<std::pair<const Episode*, const std::string*>> all;
  for (const auto& [name, episodes] : by_node) {
    for (const Episode& episode : episodes.episodes) all.emplace_back(&episode, &name);
  }
  std::ranges::sort(all, {}, [](const auto& each) { return each.first->began; });
  std::vector<Cut> cuts;
  for (const auto& [episode, name] : all) {
    if (cuts.empty() || (cuts.back().ended != 0 && cuts.back().ended < episode->began)) {
      cuts.push_back({.began = episode->began, .ended = episode->began});
    }
    Cut& cut = cuts.back();
    const bool goes_on = cut.ended == 0 || episode->ended == 0;
    cut.ended = goes_on ? 0 : std::max(cut.ended, episode->ended);
    cut.settled = cut.settled && episode->settled;
    Cut::Side& side = cut.sides[*name];
    for (const std::string& away : episode->away) {
      if (std::ranges::find(side.away, away) == side.away.end()) side.away.push_back(away);
    }
    std::ranges::sort(side.away);
    side.writes.insert(side.writes.end(), episode->writes.begin(), episode->writes.end());
  }
  return cuts;
}

std::vector<std::string> removed_since(const Cut& cut, const std::vector<std::string>& members) {
  std::set<std::string> out;
  for (const auto& [name, side] : cut.sides) out.insert(side.away.begin(), side.away.end());
  for (const std::string& member : members) out.erase(member);
  return {out.begin(), out.end()};
}

std::vector<FatesRequest> questions_of(const Cut& cut) {
  std::vector<FatesRequest> questions;
  std::uint64_t room = 0;
  for (const auto& [name, side] : cut.sides) {
    for (WriteRange range : side.writes) {
      while (range.after < range.upto) {
        if (room == 0 || questions.back().writes.size() >= kRangesAtOnce) {
          questions.emplace_back();
          room = kFatesMax;
        }
        const std::uint64_t part = std::min(room, range.upto.value - range.after.value);
        const Sequence upto{range.after.value + part};
        questions.back().writes.push_back({range.actor, range.after, upto});
        range.after = upto;
        room -= part;
      }
    }
  }
  return questions;
}

bool add_answers(const FatesRequest& question, const std::vector<FatesResult>& answers,
                 HealReport& report) {
  std::uint64_t count = 0;
  for (const WriteRange& range : question.writes) count += range.upto.value - range.after.value;
  std::vector<WriteFate> first(count, WriteFate::kNowhere);
  for (const FatesResult& answer : answers) {
    std::uint64_t at = 0;
    for (const FatesResult::Run& run : answer.runs) {
      if (run.count > count - at) return false;
      for (const std::uint64_t end = at + run.count; at < end; ++at) {
        first[at] = std::min(first[at], run.fate);
      }
    }
    if (at != count) return false;
    report.all_kept = report.all_kept && answer.all_kept;
  }
  for (const WriteFate each : first) ++report.counts[static_cast<std::size_t>(each)];
  return true;
}

std::string text_of(const HealReport& report) {
  const Cut& cut = report.cut;
  std::string text = "partition  " + when_text(cut) + ", " + sides_text(cut) + "\n";
  const std::string by_node = separated_by(", ", cut.sides, [](const auto& side) {
    return side.first + " " + std::to_string(side.second.count());
  });
  text += row("writes", cut.count(), "accepted during the partition: " + by_node);
  for (const auto& [fate, explanation] : kToldOf) {
    const std::uint64_t count = report.count(fate);
    text += row("  " + std::string(to_text(fate)), count, count > 0 ? explanation : "");
  }
  const std::uint64_t nowhere = report.count(WriteFate::kNowhere);
  if (nowhere > 0) text += row("  unaccounted for", nowhere, nowhere_text(report));
  for (const std::string& name : report.silent) {
    text += "MISSING  " + name + " is unreachable: " +
            (cut.sides.contains(name) ? "its records of these writes are not included\n"
                                      : "the writes it accepted are not included\n");
  }
  for (const std::string& name : report.removed) {
    text += "MISSING  " + name + " was removed: the writes it accepted are not included\n";
  }
  return text;
}

std::string plain_of(const HealReport& report) {
  std::string text = "writes\t" + std::to_string(report.cut.count()) + "\n";
  for (const auto& [fate, _] : kToldOf) {
    text += std::string(to_text(fate)) + "\t" + std::to_string(report.count(fate)) + "\n";
  }
  text += "unaccounted\t" + std::to_string(report.count(WriteFate::kNowhere)) + "\n";
  for (const std::string& name : report.silent) text += "missing\t" + name + "\n";
  for (const std::string& name : report.removed) text += "removed\t" + name + "\n";
  return text;
}

std::string json_of(const HealReport& report) {
  const Cut& cut = report.cut;
  nlohmann::ordered_json json{{"v", 1},
                              {"type", "heal_report"},
                              {"began_micros", cut.began},
                              {"ended_micros", cut.ended},
                              {"settled", cut.settled},
                              {"writes", cut.count()}};
  for (const auto& [fate, _] : kToldOf) json[std::string(to_text(fate))] = report.count(fate);
  json["unaccounted"] = report.count(WriteFate::kNowhere);
  json["all_kept"] = report.all_kept;
  json["missing"] = report.silent;
  json["removed"] = report.removed;
  json["nodes"] = nlohmann::ordered_json::array();
  for (const auto& [name, side] : cut.sides) {
    json["nodes"].push_back({{"name", name}, {"away", side.away}, {"writes", side.count()}});
  }
  return json.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace capstan::node
