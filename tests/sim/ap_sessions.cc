#include "tests/sim/ap_sessions.h"

#include <memory>
#include <set>
#include <utility>

#include "lab/check/causal.h"

namespace capstan::sim {

namespace {

constexpr Micros kPatience = 100 * kMillisecond;  // of a node that has not seen enough
constexpr int kRefusalsMax = 5;
constexpr int kKeys = 2;

std::string key_of(std::uint64_t number) { return "s" + std::to_string(number); }

}  // namespace

ApSessions::ApSessions(Cluster& cluster) : cluster_(cluster) {
  // They cost as much as all other clients, so not every schedule has them.
  const int sessions = cluster.world.seed() % 4 == 1 ? 2 : 0;
  for (int i = 0; i < sessions; ++i) {
    all_.push_back(std::make_unique<Session>(Session{.client = ++clients_}));
  }
}

void ApSessions::start() {
  for (auto& session : all_) next(*session);
}

void ApSessions::next(Session& session) {
  Rng& rng = cluster_.world.rng.sessions;
  cluster_.world.after(rng.between(kMillisecond, 20 * kMillisecond), [this, &session] {
    if (stopped_) return;
    Rng& draw = cluster_.world.rng.sessions;
    const int node = cluster_.nodes.pick(draw);
    lab::Operation op;
    op.client = session.client;
    op.node = static_cast<std::uint32_t>(node);
    op.key = key_of(draw.below(kKeys));
    op.start = cluster_.world.now();
    Request request;
    if (draw.chance(0.4)) {
      op.kind = lab::OpKind::kPut;
      op.value = "w" + std::to_string(++values_);
      request.body = PutRequest{.key = op.key, .value = op.value};
    } else {
      request.body = RangeRequest{.range = {op.key, ""}, .serializable = true};
    }
    request.after = session.token;
    request.timeout = kPatience;
    const std::size_t place = history_.size();
    history_.push_back(std::move(op));
    // One whose answer does not come, since its node died, is given up; what it wrote may be seen.
    const std::uint64_t number = ++session.asked;
    cluster_.world.after(2 * kPatience, [this, &session, number] {
      if (session.asked == number) next(session);
    });
    if (!cluster_.node(node).running()) return;
    cluster_.node(node).submit(std::move(request),
                               [this, &session, node, number, place,
                                open = open_](const Reply& reply) {
                                 if (session.asked != number) return;
                                 ++session.asked;
                                 answered(session, node, history_[place], reply);
                                 next(session);
                               });
  });
}

void ApSessions::answered(Session& session, int node, lab::Operation& op, const Reply& reply) {
  op.outcome = reply.outcome;
  op.end = cluster_.world.now();
  if (!op.acknowledged()) {
    if (reply.reason == Reason::kStale && ++session.refusals == kRefusalsMax) {
      begin_anew(session);
    }
    return;
  }
  session.refusals = 0;
  if (const auto* range = std::get_if<RangeResult>(&reply.body);
      range != nullptr && !range->kvs.empty()) {
    op.read = range->kvs.front().value;
  }
  cluster_.counters.add("answers within a session");
  take_token(session, node);
}

void ApSessions::begin_anew(Session& session) {
  cluster_.counters.add("session begun anew");
  session = {.client = ++clients_, .asked = session.asked};
}

void ApSessions::take_token(Session& session, int node) {
  std::optional<std::string> token = token_at(cluster_.node(node));
  if (!token) return begin_anew(session);
  session.token = *std::move(token);
}

std::optional<std::string> token_at(SimNode& node) {
  if (node.machine() == nullptr) return std::nullopt;
  const Reply reply = reply_at_once(*node.machine(), SessionRequest{}, {.node_itself = true});
  const auto* session = std::get_if<SessionResult>(&reply.body);
  return session != nullptr ? std::optional(session->token) : std::nullopt;
}

std::string ApSessions::check(const std::map<std::string, std::string>& in_the_end) const {
  lab::History afterwards;
  for (int i = 0; i < kKeys; ++i) {
    lab::Operation& read = afterwards.emplace_back();
    read.key = key_of(static_cast<std::uint64_t>(i));
    read.outcome = Outcome::kOk;
    if (const auto at = in_the_end.find(read.key); at != in_the_end.end()) read.read = at->second;
  }
  std::set<std::string> doubtful;
  for (const lab::Operation& op : history_) {
    if (op.is_write() && cluster_.faults->may_have_altered(static_cast<int>(op.node), op.start)) {
      doubtful.insert(op.value);
    }
  }
  const auto is_doubtful = [&](const lab::Operation& op) {
    return doubtful.contains(op.is_write() ? op.value : op.read.value_or(""));
  };
  lab::History history = history_;
  std::erase_if(history, is_doubtful);
  std::erase_if(afterwards, is_doubtful);
  return lab::check_causal(history, afterwards);
}

}  // namespace capstan::sim
