#include "lab/report/counterexample.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "lab/check/linearizable.h"
#include "lab/report/markup.h"

namespace capstan::lab {
namespace {

// Without what saw a value that nobody in the rest wrote.
bool makes_sense(const History& history) {
  std::set<std::string_view> written;
  for (const Operation& op : history) {
    if (op.kind == OpKind::kPut || op.kind == OpKind::kCas) written.insert(op.value);
  }
  return std::ranges::all_of(history, [&](const Operation& op) {
    return (!op.read || written.contains(*op.read)) &&
           (!op.previous || written.contains(*op.previous));
  });
}

std::string short_text(const Operation& op) {
  const auto value = [](const std::optional<std::string>& seen) {
    return seen ? seen->substr(0, 16) : std::string("(absent)");
  };
  if (op.kind == OpKind::kGet) return "get: " + value(op.read);
  if (op.kind == OpKind::kCas) {
    return "cas " + value(op.expected) + " to " + value(op.value) + (op.swapped ? "" : ": false");
  }
  return (op.kind == OpKind::kPut ? "put " + op.value.substr(0, 16) : std::string("delete")) +
         (op.saw_previous ? " replacing " + value(op.previous) : "");
}

// The writes of one key that may have taken effect.
class PossibleWrites {
 public:
  explicit PossibleWrites(const History& history) {
    for (const Operation& op : history) {
      if (!op.is_write() || op.outcome == Outcome::kFailed || !op.swapped) continue;
      by_value_[op.kind == OpKind::kDelete ? std::nullopt : std::optional(op.value)].push_back(&op);
      if (!op.acknowledged()) continue;
      Micros& start = latest_start_.try_emplace(op.end, op.start).first->second;
      start = std::max(start, op.start);
    }
    Micros latest = INT64_MIN;
    for (auto& [end, start] : latest_start_) start = latest = std::max(latest, start);
  }

  // A write that was acknowledged before the returned time was overwritten before `op` started.
  Micros horizon(const Operation& op) const {
    const auto after = latest_start_.lower_bound(op.start);
    return after == latest_start_.begin() ? INT64_MIN : std::prev(after)->second;
  }

  // The writes that started by `until` and whose value `op` may have observed.
  std::vector<const Operation*> sources(const Operation& op, Micros horizon, Micros until) const {
    std::vector<const Operation*> found;
    const auto add = [&](const std::vector<const Operation*>& writes) {
      std::ranges::copy_if(writes, std::back_inserter(found), [&](const Operation* write) {
        return write->start <= until && (!write->acknowledged() || write->end >= horizon);
      });
    };
    const bool cas = op.kind == OpKind::kCas;
    if (!op.swapped) {
      for (const auto& [value, writes] : by_value_) {
        if (value != op.expected) add(writes);
      }
    } else if (cas || !op.is_write() || op.saw_previous) {
      const auto writes = by_value_.find(cas ? op.expected : op.is_write() ? op.previous : op.read);
      if (writes != by_value_.end()) add(writes->second);
    }
    return found;
  }

 private:
  std::map<std::optional<std::string>, std::vector<const Operation*>> by_value_;
  std::map<Micros, Micros> latest_start_;  // of the writes acknowledged up to a time
};

// Adds the unknown writes that the acknowledged operations in `rest` may depend on. Returns an
// empty history if they may depend on an acknowledged write that is not in `rest`.
History with_sources(const History& rest, const PossibleWrites& all) {
  const PossibleWrites kept(rest);
  History out = rest;
  Micros last_end = INT64_MIN;
  for (const Operation& op : rest) last_end = std::max(last_end, op.end);
  std::set<const Operation*> added;
  for (std::size_t i = 0; i < out.size(); ++i) {
    const Micros horizon = all.horizon(out[i]), until = i < rest.size() ? out[i].end : last_end;
    std::size_t acknowledged = 0;
    for (const Operation* source : all.sources(out[i], horizon, until)) {
      if (source->acknowledged()) {
        ++acknowledged;
      } else if (added.insert(source).second) {
        out.push_back(*source);
      }
    }
    if (acknowledged != kept.sources(out[i], horizon, until).size()) return {};
  }
  return out;
}

}  // namespace

History smallest_nonlinearizable(History history) {
  // smallest() drops operations from the front, so this order finds the earliest violation.
  std::ranges::stable_sort(history, std::greater{}, &Operation::start);
  const PossibleWrites all(history);
  History acknowledged;
  std::ranges::copy_if(history, std::back_inserter(acknowledged), &Operation::acknowledged);
  const auto fails = [&](const History& rest) {
    return check_linearizable(with_sources(rest, all)).verdict == Verdict::kNo;
  };
  History shown = with_sources(smallest(std::move(acknowledged), fails), all);
  std::ranges::stable_sort(shown, {}, &Operation::start);
  return shown;
}

History smallest(History history, const std::function<bool(const History&)>& fails) {
  const bool sensible = makes_sense(history);  // else a value out of nowhere is what is wrong
  const auto still_fails = [&](const History& rest) {
    return (!sensible || makes_sense(rest)) && fails(rest);
  };
  const auto leave_out = [&](std::size_t size) {
    while (size > 0) {
      bool shrunk = false;
      for (std::size_t at = 0; at < history.size();) {
        const auto from = history.begin() + static_cast<std::ptrdiff_t>(at);
        const std::size_t end = std::min(at + size, history.size());
        History rest(history.begin(), from);
        rest.insert(rest.end(), history.begin() + static_cast<std::ptrdiff_t>(end), history.end());
        shrunk = still_fails(rest);
        if (shrunk) {
          history = std::move(rest);
        } else {
          at += size;
        }
      }
      if (!shrunk) size /= 2;
    }
  };
  leave_out(history.size() / 2);
  // What a write replaced may not matter, and then neither does who wrote that.
  for (std::size_t i = 0; i < history.size(); ++i) {
    if (!history[i].saw_previous) continue;
    History rest = history;
    rest[i].saw_previous = false;
    rest[i].previous.reset();
    if (still_fails(rest)) history = std::move(rest);
  }
  for (std::size_t before = 0; before != history.size();) {
    before = history.size();
    leave_out(1);
  }
  return history;
}

std::string timeline_svg(const History& history, const std::string& title) {
  constexpr int kNames = 90, kWidth = 900, kLane = 46, kTop = 44;
  std::map<std::uint32_t, int> lanes;
  // Their order in time is what counts, not how long things took: each moment gets as much room.
  std::map<Micros, int> moments;
  for (const Operation& op : history) {
    lanes.try_emplace(op.client, static_cast<int>(lanes.size()));
    moments[op.start] = 0;
    if (op.end != Operation::kNever) moments[op.end] = 0;
  }
  int place = 0;
  for (auto& [at, x] : moments) x = place++;
  const double step = static_cast<double>(kWidth - kNames - 20) / std::max(place, 1);
  const auto number = [](double value) { return std::to_string(static_cast<int>(value)); };
  const int height = kTop + kLane * static_cast<int>(lanes.size()) + 10;
  std::string out = "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 " + number(kWidth) +
                    ' ' + number(height) +
                    "\" font-family=\"system-ui, sans-serif\" font-size=\"12\">\n"
                    "<rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n<text x=\"10\" y=\"22\" "
                    "font-size=\"15\" font-weight=\"600\">" +
                    escaped(title) + "</text>\n";
  for (const auto& [client, lane] : lanes) {
    const int y = kTop + lane * kLane;
    out += "<text x=\"10\" y=\"" + number(y + 18) + "\" fill=\"#5b6472\">client " +
           std::to_string(client) + "</text>\n";
  }
  for (const Operation& op : history) {
    const bool open = op.end == Operation::kNever || !op.acknowledged();
    const double from = kNames + step * moments[op.start];
    const double to = op.end == Operation::kNever ? kWidth - 10 : kNames + step * moments[op.end];
    const int y = kTop + lanes[op.client] * kLane;
    const char* colour = open ? "#9a5600" : op.is_write() ? "#1456b8" : "#0b7a75";
    out += "<rect x=\"" + number(from) + "\" y=\"" + number(y) + "\" width=\"" +
           number(std::max(to - from, 4.0)) + "\" height=\"8\" rx=\"3\" fill=\"" + colour +
           "\"/>\n<text x=\"" + number(from) + "\" y=\"" + number(y + 22) + "\" fill=\"" + colour +
           "\">" + escaped(short_text(op)) + (open ? " ?" : "") + "</text>\n";
  }
  return out + "</svg>\n";
}

}  // namespace capstan::lab
