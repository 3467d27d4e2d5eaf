#include "node/server/client_service.h"

#include <charconv>
#include <variant>
#include <vector>

#include "core/util/limits.h"
#include "cp/engine/engine.h"
#include "engine/auth.h"
#include "node/server/request_history.h"

namespace capstan::node {
namespace {

Reply hash_queue_full() {
  return refused(Reason::kOverloaded,
                 "refused: " + std::to_string(Passwords::kWaitingMax) +
                     " password hashing requests are pending. Not applied; safe to retry.");
}

Reply login_failed() {
  return refused(Reason::kAuthFailed, "refused: invalid user name or password");
}

}  // namespace

Sequencing ClientService::handle(Request&& request, Answer answer) {
  const auto refuse = [&answer](Reply&& reply) {
    answer(std::move(reply));
    return Sequencing::kTotal;
  };
  using Action = AuthRequest::Action;
  if (auto* auth = std::get_if<AuthRequest>(&request.body)) {
    if (auth->action == Action::kEnable) auth->secret = Passwords::random_key(kAuthKeyBytes);
    const bool sets = auth->action == Action::kAddUser || auth->action == Action::kSetPassword;
    if (auth->hashed) {
      if (auto refusal = check_client_hash(auth->secret)) return refuse(*std::move(refusal));
    } else if (sets && !auth->secret.empty()) {
      hash_and_submit(std::move(request), std::move(answer));
      return Sequencing::kNone;
    }
  } else if (auto* outcome = std::get_if<OutcomeRequest>(&request.body)) {
    if (auto refusal = resolve_write_id(*outcome)) return refuse(*std::move(refusal));
  } else if (auto* login = std::get_if<AuthenticateRequest>(&request.body)) {
    // A waiting login must stay small, because any client can send one.
    if (login->user.size() > kAuthNameMax || login->password.size() > kPasswordBytesMax) {
      return refuse(login_failed());
    }
    std::string().swap(request.after);
    std::string().swap(request.request_id);
    answer = with_password_check(std::exchange(login->password, {}), std::move(answer));
  }
  return submit(std::move(request), std::move(answer));
}

// The incident log needs each command as a request.
void ClientService::run_batch(Caller&& caller, Epoch epoch, CommandBatch& batch) {
  if (incidents_ != nullptr) return;
  ensure_turn();
  machine_.run_batch(std::move(caller), epoch, batch, &metrics_);
}

void ClientService::ensure_turn() {
  if (std::exchange(turn_ended_, false)) loop_.defer([] {});
}

bool ClientService::lacks_leader() const {
  return machine_.log() != nullptr && !machine_.log()->ready();
}

std::optional<Reply> ClientService::check_client_hash(const std::string& hash) const {
  if (!is_supported_bcrypt_hash(hash)) {
    return refused(Reason::kInvalid,
                   "refused: hashedPassword must be a bcrypt hash with a cost from " +
                       std::to_string(kBcryptCostMin) + " to " + std::to_string(kBcryptCostMax));
  }
  // A member of version 1 could not verify the password.
  if (cluster_version() >= ClusterVersion::k2) return std::nullopt;
  return refused(Reason::kNotSupported,
                 "'hashedPassword' requires cluster version 2, but version 1 is active until all "
                 "members are upgraded");
}

void ClientService::hash_and_submit(Request&& request, Answer answer) {
  std::string& secret = std::get<AuthRequest>(request.body).secret;
  if (secret.size() > kPasswordBytesMax) {
    return answer(refused(Reason::kTooLarge, "refused: the password exceeds the limit of " +
                                                 std::to_string(kPasswordBytesMax) + " bytes"));
  }
  // Only a known user may occupy the queue. The engine checks for the root role.
  if (auto why = machine_.denied(request.caller, LeasesRequest{});
      why && (why->reason == Reason::kUserEmpty || why->reason == Reason::kInvalidToken)) {
    return answer(refused(why->reason, std::move(why->detail)));
  }
  std::string password = std::exchange(secret, {});
  auto waiting =
      std::make_shared<std::pair<Request, Answer>>(std::move(request), std::move(answer));
  const bool taken = passwords_.hash(std::move(password), [this, waiting](std::string hash) {
    if (hash.empty()) {
      return waiting->second(refused(
          Reason::kOverloaded,
          "refused: hashing a password needs 64 MiB of free memory. Not applied; safe to retry."));
    }
    std::get<AuthRequest>(waiting->first.body).secret = std::move(hash);
    submit(std::move(waiting->first), std::move(waiting->second));
  });
  if (!taken) waiting->second(hash_queue_full());
}

// The engine answers with a token; the client gets it only if the password matches.
Answer ClientService::with_password_check(std::string password, Answer answer) {
  return [this, password = std::move(password), answer = std::move(answer)](Reply reply) mutable {
    auto* login = std::get_if<AuthenticateResult>(&reply.body);
    if (login == nullptr || reply.outcome != Outcome::kOk) return answer(std::move(reply));
    std::string hash = std::exchange(login->hash, {});
    auto waiting = std::make_shared<std::pair<Reply, Answer>>(std::move(reply), std::move(answer));
    const bool taken =
        passwords_.verify(std::move(password), std::move(hash), [waiting](bool matches) {
          auto& [granted, respond] = *waiting;
          if (matches) return respond(std::move(granted));
          Reply wrong = login_failed();
          wrong.header = granted.header;
          respond(std::move(wrong));
        });
    if (!taken) waiting->second(hash_queue_full());
  };
}

// A write ID is NAME:INCARNATION:SEQUENCE. The 16 hex digits of a node ID can replace the name. A
// member gets a new node ID with each disk, and only those of this node and its peers are known.
std::optional<Reply> ClientService::resolve_write_id(OutcomeRequest& outcome) const {
  if (outcome.write.empty()) return std::nullopt;
  const std::string& text = outcome.write;
  const std::size_t last = text.rfind(':');
  const std::size_t first =
      last == std::string::npos || last == 0 ? last : text.rfind(':', last - 1);
  const auto number = [&](std::size_t begin, std::size_t end) {
    std::uint64_t value = 0;
    const auto got = std::from_chars(text.data() + begin, text.data() + end, value);
    return got.ec == std::errc{} && got.ptr == text.data() + end ? value : 0;
  };
  std::uint64_t incarnation = 0, sequence = 0;
  if (first != std::string::npos && first < last) {
    incarnation = number(first + 1, last);
    sequence = number(last + 1, text.size());
  }
  if (incarnation == 0 || incarnation > UINT32_MAX || sequence == 0) {
    return refused(
        Reason::kInvalid,
        "refused: \"" + text +
            "\" is not a write ID; expected NODE:INCARNATION:SEQUENCE, such as n1:3:1204.");
  }
  const std::string name = text.substr(0, first);
  NodeId node = name == config_.name ? machine_.log_disk() : NodeId{};
  // The CP keyspaces of an AP cluster have their own node IDs, which peers do not announce.
  const bool announced = config_.mode == Mode::kCp || machine_.log() == nullptr;
  for (const auto& [id, member] : peers_.names()) {
    if (!node && announced && member == name) node = id;
  }
  if (!node && name.size() == 16) {
    node = {static_cast<std::uint64_t>(id_of_text(name).value_or(0))};
  }
  if (!node) {
    const std::string why = announced
                                ? " does not know the node " + name +
                                      "; use --node to query a member that has connected to it."
                                : " can look up only its own write IDs; use --node=" + name +
                                      ", or --of-request on any node.";
    return refused(Reason::kInvalid, "refused: " + config_.name + why);
  }
  outcome.id = {{node, static_cast<Incarnation>(incarnation)}, {sequence}};
  return std::nullopt;
}

std::string_view ClientService::name_of(NodeId node) const {
  const auto it = peers_.names().find(node);
  return it == peers_.names().end() ? std::string_view{} : std::string_view{it->second};
}

// Records the request and its outcome for `capstan replay`.
Answer ClientService::with_incident_record(const RequestBody& body, Answer answer) {
  std::vector<IncidentLog::Asked> asked = IncidentLog::asked_in(body);
  if (asked.empty()) return answer;
  return [this, asked = std::move(asked), received = loop_.now(),
          answer = std::move(answer)](Reply reply) mutable {
    incidents_->answered(asked, reply, received.wall, loop_.now().monotonic - received.monotonic);
    answer(std::move(reply));
  };
}

Answer ClientService::with_history_record(const RequestBody& body, Answer answer) {
  std::optional<RecordedRequest> request = RecordedRequest::of(body, loop_.now().wall);
  if (!request) return answer;
  return [this, request = *std::move(request), received = loop_.now().monotonic,
          answer = std::move(answer)](Reply&& reply) mutable {
    const ap::Engine* replica = machine_.ap_engine(reply.epoch);
    history_->add(request.line(reply, net::Loop::clock().monotonic - received,
                               replica != nullptr ? replica : machine_.ap_engine()));
    answer(std::move(reply));
  };
}

Answer ClientService::with_server_details(Epoch keyspace, Answer answer) {
  return [this, keyspace, answer = std::move(answer)](Reply&& reply) mutable {
    if (auto* status = status_in(reply.body)) {
      monitor_.complete_status(*status, keyspace);
      status->quota_bytes =
          status->mode == Mode::kCp ? config_.quota_bytes : config_.ap_quota_bytes;
    } else if (auto* members = std::get_if<MembersResult>(&reply.body)) {
      peers_.describe_links(members->members);
      members->peer_tls = config_.usual_peer_tls;
    } else if (auto* change = std::get_if<MemberChangeResult>(&reply.body)) {
      change->peer_tls = config_.usual_peer_tls;
    }
    answer(std::move(reply));
  };
}

Sequencing ClientService::submit(Request&& request, Answer answer) {
  auto* change = std::get_if<MemberChangeRequest>(&request.body);
  if (change != nullptr && is_url_list(change->peer)) {
    const std::optional<PeerUrls> urls = peer_urls_of(change->peer);
    if (urls) change->peer = to_text(urls->shortened(config_.usual_peer_tls));
  }
  if (incidents_) answer = with_incident_record(request.body, std::move(answer));
  if (history_) answer = with_history_record(request.body, std::move(answer));
  if (change != nullptr || traits_of(request.body).scope == traits::kNode) {
    answer = with_server_details(request.epoch, std::move(answer));
  }
  if (monitor_.problems().explains_refusals()) {
    answer = [this, answer = std::move(answer)](Reply&& reply) mutable {
      monitor_.problems().explain(reply);
      answer(std::move(reply));
    };
  }
  ensure_turn();
  return machine_.submit(std::move(request), std::move(answer), &metrics_);
}

}  // namespace capstan::node
