#include "node/admin/overview.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <span>
#include <utility>

#include "net/http/http_relay.h"
#include "net/http/json_api.h"
#include "net/io/uv_loop.h"
#include "net/service/reasons.h"
#include "node/admin/heal_inquiry.h"
#include "node/config/serve_config.h"

namespace capstan::node {
namespace {

constexpr Micros kInterval = 200 * kMillisecond;
constexpr Micros kStatusPatience = kSecond;
constexpr Micros kRelayPatience = 5 * kSecond;  // as the command line
// This bounds the load on the nodes. With more groups, a snapshot takes several intervals.
constexpr std::size_t kGroupsPerInterval = 8;
constexpr std::size_t kRelaysMax = 32;                    // each holds a connection
constexpr std::size_t kRelayBytesMax = 64 * 1024 * 1024;  // of all incomplete responses

std::string json_of(const std::string& text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string error_json(const std::string& detail, Reason reason = Reason::kUnreachable,
                       Outcome outcome = Outcome::kFailed) {
  return "{\"v\":1,\"outcome\":\"" + std::string(to_text(outcome)) + "\",\"reason\":\"" +
         std::string(to_text(reason)) + "\",\"detail\":" + json_of(detail) + '}';
}

}  // namespace

class Overview::Look final : public net::PictureStream {
 public:
  Look(std::shared_ptr<Latest> latest, std::function<void()> ready)
      : latest_(std::move(latest)),
        at_(latest_->viewers.insert(latest_->viewers.end(), std::move(ready))) {}
  ~Look() override { latest_->viewers.erase(at_); }

  std::optional<std::string> next() override {
    if (std::exchange(taken_, latest_->number) == latest_->number) return std::nullopt;
    return keyspaces_shown_ ? latest_->picture : latest_->public_picture;
  }
  void show_keyspaces(bool shown) override { keyspaces_shown_ = shown; }

 private:
  const std::shared_ptr<Latest> latest_;
  const std::list<std::function<void()>>::iterator at_;
  std::uint64_t taken_ = 0;
  bool keyspaces_shown_ = false;
};

Overview::Overview(net::Loop& loop, net::Handler& self, const ServeConfig& config, Rules rules)
    : loop_(loop), self_(self), config_(config), rules_(std::move(rules)), timer_(loop) {
  groups_.push_back(group_with_self(config.mode));
  if (config.beside.empty()) return;
  const auto& other = groups_.emplace_back(std::make_shared<Group>());
  for (const HostPort& at : config.beside)
    other->nodes.push_back(std::make_shared<Seen>(Seen{.at = Endpoint{at, false}}));
}

std::shared_ptr<Overview::Group> Overview::group_with_self(Mode mode) const {
  return std::make_shared<Group>(
      Group{.mode = std::string(to_text(mode)),
            .nodes = {std::make_shared<Seen>(Seen{.name = config_.name, .self = true})}});
}

std::unique_ptr<net::PictureStream> Overview::look(std::function<void()> ready) {
  if (!http_) http_ = net::HttpClient::create(loop_);
  if (!timer_.armed()) {
    timer_.every(kInterval, [this] { ask_all(); });
    loop_.defer([this, latest = std::weak_ptr(latest_)] {
      if (!latest.expired()) ask_all();
    });
  }
  return std::make_unique<Look>(latest_, std::move(ready));
}

net::HttpCall Overview::call_to(const Endpoint& at, const Caller& caller) const {
  net::HttpCall call;
  call.host = at.host;
  call.port = static_cast<std::uint16_t>(at.port);
  if (at.tls) call.tls = config_.client_tls;
  // In plaintext this node shows no certificate, and must not reveal a token for the caller's.
  if (at.tls || !caller.token.empty()) {
    call.headers.emplace_back("Authorization", net::relay_token(self_, caller));
  }
  return call;
}

void Overview::follow_keyspaces() {
  const KeyspaceRules& rules = rules_();
  // The statuses from before a mode switch describe another replication group.
  if (groups_.front()->mode != to_text(rules.own().mode)) {
    groups_.front() = group_with_self(rules.own().mode);
  }
  if (!config_.beside.empty()) return;
  std::vector<std::shared_ptr<Group>> groups{groups_.front()};
  groups.front()->epoch = rules.own().epoch;
  std::size_t cp_count = 0;
  for (const KeyspaceRule& rule : rules.all()) {
    if (rule.group() == rules.own().group()) continue;
    // All CP keyspaces share one Raft group and its counters, so the first stands for them.
    if (rule.mode == Mode::kCp && ++cp_count > 1) continue;
    const auto known =
        std::ranges::find(groups_, rule.epoch, [](const auto& group) { return group->epoch; });
    groups.push_back(known != groups_.end() ? *known : group_with_self(rule.mode));
    groups.back()->keyspace = rule.prefix;
    groups.back()->epoch = rule.epoch;
  }
  groups_ = std::move(groups);
}

void Overview::ask_all() {
  if (latest_->viewers.empty()) {
    next_group_ = 0;
    return timer_.cancel();
  }
  if (next_group_ == 0) {
    if (std::exchange(unpublished_, false)) publish();  // who is silent must not hold up the others
    follow_keyspaces();
  }
  const std::size_t end = std::min(next_group_ + kGroupsPerInterval, groups_.size());
  const auto batch = std::span(groups_).first(end).subspan(next_group_);
  next_group_ = end % groups_.size();
  unpublished_ = next_group_ == 0;
  const Micros now = loop_.now().monotonic;
  std::vector<std::pair<std::shared_ptr<Group>, std::shared_ptr<Seen>>> asked;
  for (const auto& group : batch) {
    group->polled = now;
    for (const std::shared_ptr<Seen>& seen : group->nodes) {
      if (!std::exchange(seen->asked, true)) asked.emplace_back(group, seen);
    }
  }
  waiting_ += asked.size();
  for (const auto& [group, seen] : asked) {
    ask_status(*seen, group->epoch, [this, group, seen](std::string json) {
      seen->asked = false;
      if (!json.empty()) heard(*group, *seen, std::move(json));
      if (--waiting_ == 0 && std::exchange(unpublished_, false)) publish();
    });
  }
}

// `done` gets what it says, or nothing.
void Overview::ask_status(const Seen& seen, Epoch epoch, std::function<void(std::string)> done) {
  if (seen.self) {
    Request request;
    request.body = StatusRequest{};
    request.epoch = epoch;
    self_.handle(std::move(request), [this, done = std::move(done)](Reply reply) {
      done(net::encode_api_reply(reply, self_));
    });
    return;
  }
  if (!seen.at) return done("");
  net::HttpCall call = call_to(*seen.at, Caller{});
  call.path = "/api/v1/status?epoch=" + std::to_string(epoch.value);
  call.timeout = kStatusPatience;
  http_->call(std::move(call), [done = std::move(done)](Result<net::HttpResponse> response) {
    done(response ? std::move(response->body) : std::string());
  });
}

// Whoever answers knows who else there is. Who has not opened its copy of a keyspace yet has no
// role there, and a witness never will.
void Overview::heard(Group& group, Seen& seen, std::string json) {
  const Result<net::ApiReply> reply = net::decode_api_reply(json);
  const StatusResult* status = reply ? status_in(reply->reply.body) : nullptr;
  if (status == nullptr || status->role.empty()) return;
  seen.name = status->name;
  seen.reply = std::move(json);
  seen.heard = loop_.now().monotonic;
  group.mode = to_text(status->mode);
  std::vector<std::shared_ptr<Seen>> nodes;
  for (const PeerStatus& peer : status->peers) {
    if (peer.witness && !group.keyspace.empty() && status->mode == Mode::kAp) continue;
    const auto known =
        std::ranges::find(group.nodes, peer.name, [](const auto& one) { return one->name; });
    nodes.push_back(known != group.nodes.end() ? *known
                                               : std::make_shared<Seen>(Seen{.name = peer.name}));
    if (auto at = client_address(peer)) nodes.back()->at = std::move(at);
  }
  group.nodes = std::move(nodes);
}

std::string Overview::picture(bool with_keyspaces) const {
  const Now now = loop_.now();
  std::string out = "{\"at\":" + std::to_string(now.wall / kMillisecond) +
                    ",\"lab\":" + (config_.lab ? "true" : "false") +
                    ",\"token\":" + (config_.lab_token.empty() ? "false" : "true") +
                    (with_keyspaces ? "" : ",\"keyspaces_hidden\":true") + ",\"groups\":[";
  for (const auto& group : groups_) {
    if (!with_keyspaces && !group->keyspace.empty()) continue;
    if (out.back() != '[') out += ',';
    out += "{\"mode\":\"" + group->mode + '"';
    if (!group->keyspace.empty()) {
      out += ",\"keyspace\":" + json_of(group->keyspace) +
             ",\"epoch\":" + std::to_string(group->epoch.value);
    }
    out += ",\"nodes\":[";
    // The time that the later groups took is not silence.
    const Micros as_of = now.monotonic - (groups_.back()->polled - group->polled);
    for (const std::shared_ptr<Seen>& seen : group->nodes) {
      if (out.back() != '[') out += ',';
      const Micros silence = std::max<Micros>(as_of - seen->heard, 0);
      out +=
          "{\"name\":" + json_of(seen->name) +
          ",\"address\":" + json_of(seen->at ? to_text(*seen->at) : "") + ",\"silent_ms\":" +
          std::to_string(seen->reply.empty() ? -1 : silence / kMillisecond) +
          ",\"reply\":" + (seen->reply.empty() ? "null" : seen->reply) + '}';
    }
    out += "]}";
  }
  return out + "]}";
}

void Overview::publish() {
  latest_->picture = picture(true);
  latest_->public_picture = groups_.back()->keyspace.empty() ? latest_->picture : picture(false);
  ++latest_->number;
  const auto viewers = latest_->viewers;
  for (const auto& ready : viewers) ready();
}

void Overview::heal_report(std::string token, std::vector<PeerStatus> members,
                           std::vector<Epoch> keyspaces, net::OtherAnswer answer) {
  if (std::exchange(*reporting_, true)) {
    return answer(503, error_json("another heal report is in progress; retry shortly"));
  }
  std::optional<net::TlsOptions> options;  // those of now: a reload changes the node's own
  if (config_.client_tls) options = config_.client_tls->options();
  reporter_ = std::jthread([&loop = loop_, options = std::move(options), reporting = reporting_,
                            token = std::move(token), members = std::move(members),
                            keyspaces = std::move(keyspaces),
                            answer = std::move(answer)](const std::stop_token& stop) mutable {
    std::shared_ptr<net::TlsContext> tls;  // the node's own belongs to the loop
    if (options) tls = net::TlsContext::load(*options).value_or(nullptr);
    ApiClient client(kStatusPatience, tls);
    client.set_token(std::move(token));
    HealInquiry inquiry(client, members, std::move(keyspaces));
    const std::vector<Cut> cuts = inquiry.cuts();
    HealReport report = cuts.empty() ? HealReport{} : inquiry.report(cuts.back(), stop);
    report.silent = inquiry.silent();
    int status = 200;
    std::string body = json_of(report);
    // Totals from no member at all would read as "nothing was lost".
    if (const auto& refusal = inquiry.refused(); !inquiry.anybody()) {
      status = refusal ? net::http_status_of(refusal->reply.outcome, refusal->reply.reason) : 502;
      body = refusal ? refusal->json : error_json("no member responded");
    }
    // Where the node stops, nobody waits any more.
    if (stop.stop_requested()) return;
    loop.post([reporting, status, body = std::move(body), answer = std::move(answer)]() mutable {
      *reporting = false;
      answer(status, std::move(body));
    });
  });
}

void Overview::relay(const Endpoint& to, net::OtherCall call, net::OtherAnswer answer) {
  if (relays_ == kRelaysMax) {
    return answer(429, error_json("the limit of " + std::to_string(kRelaysMax) +
                                      " relayed requests is reached; retry shortly",
                                  Reason::kOverloaded));
  }
  ++relays_;
  net::HttpCall http = call_to(to, {std::move(call.token), std::move(call.certificate_name)});
  const bool may_write = call.method == "POST";
  http.method = std::move(call.method);
  http.path = std::move(call.target);
  http.body = std::move(call.body);
  http.timeout = kRelayPatience;
  if (!call.consistency.empty()) {
    http.headers.emplace_back("Capstan-Consistency", to_text(call.consistency));
  }
  if (!call.after.empty()) http.headers.emplace_back("Capstan-After", std::move(call.after));
  const auto body = std::make_shared<std::optional<std::string>>("");  // nullopt: too large
  http.on_body = [this, body](std::string_view piece) {
    if (!*body) return;
    (*body)->append(piece);
    relay_bytes_ += piece.size();
    if (relay_bytes_ > kRelayBytesMax) relay_bytes_ -= std::exchange(*body, std::nullopt)->size();
  };
  if (!http_) http_ = net::HttpClient::create(loop_);
  http_->call(
      std::move(http), [this, body, may_write, node = call.node,
                        answer = std::move(answer)](Result<net::HttpResponse> response) mutable {
        --relays_;
        if (*body) relay_bytes_ -= (*body)->size();
        if (response && *body) return answer(response->status, std::move(**body));
        const bool sent = response || (response.error().code != ErrorCode::kNotFound &&
                                       response.error().code != ErrorCode::kMismatch);
        const std::string why =
            response ? "relayed responses exceed the limit of " + std::to_string(kRelayBytesMax) +
                           " bytes; ask " + node + " directly"
                     : "no response from " + node + ": " + response.error().context;
        answer(502, error_json(why, Reason::kUnreachable,
                               sent && may_write ? Outcome::kUnknown : Outcome::kFailed));
      });
}

void Overview::ask(net::OtherCall call, net::OtherAnswer answer) {
  for (const auto& group : groups_) {
    if (group->mode != call.mode) continue;
    for (const std::shared_ptr<Seen>& seen : group->nodes) {
      if (seen->name != call.node || !seen->at) continue;
      return relay(*seen->at, std::move(call), std::move(answer));
    }
  }
  answer(404,
         error_json("the address of " + call.mode + " node " + call.node + " is not known yet"));
}

}  // namespace capstan::node
