#include "lab/report/trial_story.h"

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "lab/report/formatted.h"
#include "node/config/options.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

std::string listed_nodes(const Side& nodes) {
  std::vector<std::string> names;
  for (const std::uint32_t node : std::set(nodes.begin(), nodes.end()))
    names.push_back(node_name(node));
  return node::listed(names);
}

std::string failover_text(const TrialOperation& op) {
  if (op.route.size() < 2) return "";
  return " and fails over to " + node_name(op.route[1]) +
         (op.route.back() == op.route[1] ? "" : ", finally to " + node_name(op.route.back()));
}

std::string fault_sentence(const TrialStep& step) {
  using enum TrialStep::Kind;
  const std::string nodes = listed_nodes(step.nodes);
  const bool is_one = step.nodes.size() == 1;
  switch (step.kind) {
    case kCut:
      return "A partition separates " + nodes + " from the other nodes.";
    case kLag:
      return "Messages from " + node_name(step.nodes.front()) + " to " +
             listed_nodes({step.nodes.begin() + 1, step.nodes.end()}) + " take " +
             duration_text(step.time) + " longer.";
    case kHold:
      return "Messages from " + node_name(step.nodes.front()) + " to " +
             listed_nodes({step.nodes.begin() + 1, step.nodes.end()}) + " are held back.";
    case kKill:
      return nodes + (is_one ? " crashes." : " crash.");
    case kClock:
      return "The clock of " + nodes + " is " + duration_text(std::abs(step.time)) +
             (step.time < 0 ? " behind." : " ahead.");
    case kWipe:
      return nodes + (is_one ? " stops and loses its disk." : " stop and lose their disks.");
    default:
      return "The network heals, and stopped nodes restart.";
  }
}

std::string ending_of(const TrialOperation& op) {
  if (op.end == Operation::kNever) return "unfinished";
  return std::string(op.completion == Completion::kDeclined ? "declined"
                                                            : capstan::to_text(op.outcome)) +
         " after " + duration_text(op.end - op.start);
}

// It is empty for an operation, and for a wait that only lets the cluster work.
std::string event_sentence(const TrialStep& step) {
  constexpr Micros kNotable = 5 * kSecond;
  if (step.names_user()) return "";
  if (!step.is_wait()) return fault_sentence(step);
  const std::string time = long_time_text(in_seconds(step.time)) + " pass";
  if (step.kind == TrialStep::Kind::kPause) return time + " while the client is paused.";
  return step.time > kNotable ? time + '.' : "";
}

constexpr std::string_view kFinalReads = "The replicas converge, and the invariants read";

bool shows_final_reads(const TrialRecord& result) {
  return result.fails() && !result.invariant_reads.empty();
}

std::string user_name(const TrialOperation& op) { return "User " + std::to_string(op.user + 1); }

std::string skipped_repetitions(const std::string& action, std::ptrdiff_t count) {
  return action + " succeeds " + std::to_string(count - 2) + " more times.";
}

bool is_shown(const TrialOperation& op, std::ptrdiff_t count) {
  return op.repetition == 0 || op.repetition + 1 == count || count == 3;
}

std::string reply_of(const SentRequest& request, const SentRequest::Attempt& attempt) {
  return attempt.failure.empty() ? request.reply : attempt.failure;
}

std::string requests_text(std::span<const SentRequest> requests) {
  constexpr std::size_t kShownMax = 12;
  const std::size_t hidden = requests.size() - std::min(requests.size(), kShownMax);
  return (hidden > 0 ? "...; " : "") +
         node::separated_by("; ", requests.subspan(hidden), [](const SentRequest& request) {
           return request.text + " -> " +
                  (request.attempts.empty() ? "no result"
                                            : reply_of(request, request.attempts.back()));
         });
}

// One step for the start, and one for each continuation.
void add_stopped(const TrialOperation& op, const std::string& action,
                 std::vector<StoryStep>& story) {
  const std::span requests(op.requests);
  std::size_t done = 0;
  Micros at = op.start;
  std::string subject = user_name(op) + " starts " + action;
  for (const OperationStop& stop : op.stops) {
    story.push_back({at,
                     subject + ", and stops after request " + std::to_string(stop.requests) + '.',
                     requests_text(requests.subspan(done, stop.requests - done))});
    done = stop.requests;
    at = stop.ended;
    subject = user_name(op) + " continues";
  }
  story.push_back({at,
                   op.is_aborted ? "The client of user " + std::to_string(op.user + 1) + " crashes."
                                 : subject + failover_text(op) + ": " + ending_of(op) + '.',
                   requests_text(requests.subspan(done))});
}

class TrialDrawing {
 public:
  using enum SequenceDiagram::Event::Kind;

  TrialDrawing(const TrialRecord& result, std::uint32_t nodes) : result_(result) {
    for (const TrialOperation& op : result.operations) ++counts_[op.step];
    for (const TrialOperation& op : result.operations) {
      if (is_shown(op, counts_[op.step])) user_lanes_[op.user] = 0;
    }
    for (auto& [user, lane] : user_lanes_) {
      lane = diagram_.lanes.size();
      diagram_.lanes.push_back("User " + std::to_string(user + 1));
    }
    for (std::uint32_t node = 0; node < nodes; ++node) diagram_.lanes.push_back(node_name(node));
  }

  SequenceDiagram draw(const SearchTrial& trial, const std::vector<OperationType>& types) {
    // A fault precedes the requests of the same millisecond.
    for (std::size_t i = 0; i < result_.step_times.size(); ++i) {
      if (const std::string text = event_sentence(trial[i]); !text.empty())
        add({trial[i].risk() ? kFault : kPlain, text, 0, 0, result_.step_times[i]});
    }
    for (const TrialOperation& op : result_.operations) {
      const std::string name = '"' + types[op.type].name + '"';
      if (is_shown(op, counts_[op.step])) {
        add_operation(op, name);
      } else if (op.repetition == 1) {
        add({kPlain, skipped_repetitions(name, counts_[op.step]), 0, 0, op.start});
      }
    }
    add_late_messages();
    if (shows_final_reads(result_))
      add({kPlain, std::string(kFinalReads) + ": " + result_.invariant_reads, 0, 0, result_.end});
    std::ranges::stable_sort(diagram_.events, {}, &SequenceDiagram::Event::at);
    return std::move(diagram_);
  }

 private:
  void add(SequenceDiagram::Event event) { diagram_.events.push_back(std::move(event)); }
  std::size_t node_lane(std::uint32_t node) const { return user_lanes_.size() + node; }

  void add_operation(const TrialOperation& op, const std::string& name) {
    const std::size_t user = user_lanes_.at(op.user);
    add({kNote, name + " starts", user, user, op.start});
    for (std::size_t sent = 0; const SentRequest& request : op.requests) {
      for (const SentRequest::Attempt& attempt : request.attempts) {
        add({kRequest, request.text, user, node_lane(attempt.node), attempt.start});
        if (attempt.end == Operation::kNever) continue;
        add({kReply, reply_of(request, attempt), node_lane(attempt.node), user, attempt.end});
        attempts_.push_back({&request, &attempt});
      }
      ++sent;
      const auto stop = std::ranges::find(op.stops, sent, &OperationStop::requests);
      if (stop == op.stops.end()) continue;
      add({kNote, "waits", user, user, request.attempts.back().end});
      if (!op.is_aborted || stop + 1 != op.stops.end())
        add({kNote, "continues", user, user, stop->ended});
    }
    if (op.end == Operation::kNever) return;
    add({kNote, op.is_aborted ? "the client crashes" : name + " ends: " + ending_of(op), user, user,
         op.end});
  }

  // A message is late if its destination answers a request while the message is on its way. Each
  // write is drawn once for each link.
  void add_late_messages() {
    std::set<std::tuple<const SentRequest*, std::uint32_t, std::uint32_t>> drawn;
    for (const ReplicationMessage& message : result_.messages) {
      const Attempt* write = nullptr;
      for (const Attempt& one : attempts_) {
        if (one.first->writes() && one.second->start <= message.sent &&
            (write == nullptr || one.second->start > write->second->start))
          write = &one;
      }
      const bool is_missed = std::ranges::any_of(attempts_, [&](const Attempt& one) {
        return &one != write && one.second->node == message.to && one.second->end > message.sent &&
               one.second->start < message.arrives;
      });
      const bool is_held = message.arrives == Operation::kNever;
      if (write == nullptr || (!is_missed && !is_held) ||
          !drawn.emplace(write->first, message.from, message.to).second)
        continue;
      add({is_held ? kHeld : kLate,
           message.is_lost_in_crash ? "replication is lost in the crash"
           : is_held                ? "replication is held back"
                     : "replication takes " + duration_text(message.arrives - message.sent),
           node_lane(message.from), node_lane(message.to), message.sent});
    }
  }

  using Attempt = std::pair<const SentRequest*, const SentRequest::Attempt*>;

  const TrialRecord& result_;
  SequenceDiagram diagram_;
  std::map<std::uint32_t, std::ptrdiff_t> counts_;  // of operations, by step
  std::map<std::uint32_t, std::size_t> user_lanes_;
  std::vector<Attempt> attempts_;  // the answered ones that are drawn
};

}  // namespace

std::string long_time_text(double seconds) {
  if (seconds >= 2 * 86'400) return formatted("%.0f days", seconds / 86'400);
  if (seconds >= 3600) return formatted("%.1f hours", seconds / 3600);
  return formatted(seconds < 10 ? "%.1f s" : "%.0f s", seconds);
}

std::vector<StoryStep> trial_story(const SearchTrial& trial, const TrialRecord& result,
                                   const std::vector<OperationType>& types) {
  std::vector<StoryStep> story, continuations;
  for (std::size_t i = 0; i < result.step_times.size(); ++i) {
    if (const std::string text = event_sentence(trial[i]); !text.empty())
      story.push_back({result.step_times[i], text});
    const auto count = std::ranges::count(result.operations, i, &TrialOperation::step);
    for (const TrialOperation& op : result.operations) {
      if (op.step != i) continue;
      const Micros pause = trial[i].op.pause;
      const std::string action =
          '"' + types[op.type].name + "\" at " + node_name(op.route.front()) +
          (pause > 0 ? " with " + flag_duration(pause) + " between requests" : "");
      if (!op.stops.empty()) {
        add_stopped(op, action, continuations);
      } else if (is_shown(op, count)) {
        story.push_back(
            {op.start,
             user_name(op) + " runs " + action + failover_text(op) + ": " + ending_of(op) + '.',
             op.transcript});
      } else if (op.repetition == 1) {
        story.push_back({op.start, skipped_repetitions(action, count)});
      }
    }
  }
  story.insert(story.end(), continuations.begin(), continuations.end());
  if (shows_final_reads(result))
    story.push_back({result.end, std::string(kFinalReads) + ':', result.invariant_reads});
  std::ranges::stable_sort(story, {}, &StoryStep::at);
  return story;
}

std::string story_text(const std::vector<StoryStep>& story) {
  std::string text;
  const auto time_of = [](const StoryStep& step) {
    return formatted("%8.3f s  ", in_seconds(step.at));
  };
  for (const StoryStep& step : story) {
    const std::size_t width = time_of(story.back()).size();
    text += std::string(width - time_of(step).size(), ' ') + time_of(step) + step.text + '\n';
    if (step.requests.empty()) continue;
    for (const std::string& line : node::wrap_words(step.requests, 66))
      text += std::string(width + 2, ' ') + line + '\n';
  }
  return text;
}

SequenceDiagram trial_diagram(const SearchTrial& trial, const TrialRecord& result,
                              const std::vector<OperationType>& types, std::uint32_t nodes) {
  return TrialDrawing(result, nodes).draw(trial, types);
}

}  // namespace capstan::lab
