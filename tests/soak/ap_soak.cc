#include "tests/soak/ap_soak.h"

#include <algorithm>
#include <cstdio>
#include <set>
#include <utility>

#include "lab/check/causal.h"

namespace capstan::soak {
namespace {

constexpr std::size_t kSessions = 8;
constexpr std::uint64_t kSharedKeys = 12;
constexpr Micros kPatience = 100 * kMillisecond;  // of a node that has not seen enough
// What a token names may be lost: it was seen before it was durable, and then the power went.
constexpr Micros kRefusedAtMost = 2 * kSecond;

std::string key_of(std::uint64_t number) { return "k" + std::to_string(number); }

}  // namespace

void ApSoak::start_clients() {
  http_ = net::HttpClient::create(loop_);
  for (std::size_t i = 0; i < kSessions; ++i) {
    sessions_.push_back(std::make_unique<Session>(loop_));
    sessions_.back()->client = ++clients_;
    pause(*sessions_.back());
  }
}

void ApSoak::call(std::uint32_t node, const std::string& path, const Request* request, Done done) {
  net::HttpCall call;
  call.host = "127.0.0.1";
  call.port = cluster_->port(node);
  call.path = path;
  call.timeout = 3 * kSecond;
  if (request != nullptr) {
    call.method = "POST";
    call.body = net::encode_api_request(*request);
    if (!request->after.empty()) call.headers.emplace_back("Capstan-After", request->after);
  }
  http_->call(std::move(call), [done = std::move(done)](Result<net::HttpResponse> response) {
    if (!response && response.error().code == ErrorCode::kNotFound) {
      Reply nobody;
      nobody.outcome = Outcome::kFailed;
      return done(std::move(nobody));
    }
    if (!response) return done(std::nullopt);
    Result<net::ApiReply> reply = net::decode_api_reply(response->body);
    done(reply ? std::optional(std::move(reply->reply)) : std::nullopt);
  });
}

void ApSoak::pause(Session& session) {
  session.pause.start(rng_.between(1, 30) * kMillisecond, [this, &session] { next(session); });
}

void ApSoak::next(Session& session) {
  if (stopped_) return;
  lab::Operation op;
  op.client = session.client;
  op.node = static_cast<std::uint32_t>(rng_.below(kNodes));
  op.key = key_of(rng_.below(kSharedKeys));
  op.start = now() - origin_;
  Request request;
  request.after = session.token;
  request.timeout = kPatience;
  if (rng_.chance(0.4)) {
    op.kind = lab::OpKind::kPut;
    op.value = "v" + std::to_string(++values_);
    request.body = PutRequest{.key = op.key, .value = op.value};
  } else {
    request.body = RangeRequest{.range = {op.key, ""}};
  }
  const std::uint32_t node = op.node;
  const std::size_t place = history_.size();
  history_.push_back(std::move(op));
  ++open_;
  call(node, "/api/v1/kv", &request, [this, &session, place](const std::optional<Reply>& reply) {
    --open_;
    answered(session, place, reply);
  });
}

void ApSoak::answered(Session& session, std::size_t place, const std::optional<Reply>& reply) {
  lab::Operation& op = history_[place];
  op.end = now() - origin_;
  if (reply) op.outcome = reply->outcome;
  if (op.acknowledged()) {
    session.refused_since = 0;
    const auto* range = std::get_if<RangeResult>(&reply->body);
    if (range != nullptr && !range->kvs.empty()) op.read = range->kvs.front().value;
    return take_token(session, op.node);
  }
  if (reply && reply->reason == Reason::kStale) {
    count("refused as stale");
    if (session.refused_since == 0) session.refused_since = now();
    if (now() - session.refused_since > kRefusedAtMost) begin_anew(session);
  }
  pause(session);
}

// From the node that has just answered: it has all that was in the answer.
void ApSoak::take_token(Session& session, std::uint32_t node) {
  ++open_;
  call(node, "/api/v1/session", nullptr, [this, &session](const std::optional<Reply>& reply) {
    --open_;
    const auto* now_there = reply ? std::get_if<SessionResult>(&reply->body) : nullptr;
    if (now_there == nullptr) {
      begin_anew(session);  // nothing says what it has seen
    } else {
      session.token = now_there->token;
    }
    pause(session);
  });
}

void ApSoak::begin_anew(Session& session) {
  count("session begun anew");
  session.client = ++clients_;
  session.token.clear();
  session.refused_since = 0;
}

// ---- The end ------------------------------------------------------------------------------------

std::string ApSoak::unsettled() {
  const std::string differ = "the nodes are not equal";
  if (open_ > 0) return differ;
  if (afterwards_.size() == kNodes * kSharedKeys) return {};
  afterwards_.clear();
  if (equal_) {
    for (std::uint32_t node = 0; node < kNodes; ++node) read_all(node);
    return "a node does not say what it holds";
  }
  auto all = std::make_shared<std::set<std::pair<std::string, std::string>>>();
  for (std::uint32_t node = 0; node < kNodes; ++node) {
    ++open_;
    cluster_->status(node, [this, all](Result<StatusResult> status) {
      all->emplace(status ? status->vector_text : "", status ? status->digest_text : "");
      if (--open_ == 0) equal_ = all->size() == 1 && !all->begin()->first.empty();
    });
  }
  return differ;
}

void ApSoak::read_all(std::uint32_t node) {
  for (std::uint64_t i = 0; i < kSharedKeys; ++i) {
    Request request;
    request.body = RangeRequest{.range = {key_of(i), ""}};
    ++open_;
    call(node, "/api/v1/kv", &request, [this, node, i](const std::optional<Reply>& reply) {
      --open_;
      const auto* range = reply ? std::get_if<RangeResult>(&reply->body) : nullptr;
      if (range == nullptr) return;
      lab::Operation& read = afterwards_.emplace_back();
      read.node = node;
      read.key = key_of(i);
      read.outcome = reply->outcome;
      if (!range->kvs.empty()) read.read = range->kvs.front().value;
    });
  }
}

std::string ApSoak::judge() {
  print_counts(history_);
  std::string wrong = lab::check_causal(history_, afterwards_);
  std::printf("%12zu  operations of %u clients judged: causally consistent %s\n", history_.size(),
              clients_, wrong.empty() ? "yes" : "no");
  return wrong;
}

}  // namespace capstan::soak
