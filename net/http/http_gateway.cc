#include "net/http/http_gateway.h"

#include <nlohmann/json.hpp>
#include <utility>
#include <variant>
#include <vector>

#include "engine/request_traits.h"
#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_service_messages.h"
#include "net/http/http_replies.h"
#include "net/http/json_limits.h"
#include "net/http/json_reply_limit.h"
#include "net/http/websocket.h"
#include "net/service/absent.h"
#include "net/service/asker.h"
#include "net/service/etcd_access.h"
#include "net/service/service_step.h"

namespace capstan::net {

namespace {

HttpReply absent(const DoorContext& context, GrpcMethod method) {
  const Absence absence = absence_of(grpc_path_of(method), context.default_mode());
  return gateway_error(absence.code, absence.sentence);
}

// An empty body is an empty message.
ByteView json_of(const HttpRequest& request) {
  return request.body.empty() ? ByteView("{}") : ByteView(request.body);
}

Asker asker_of(DoorContext& context, const HttpRequest& request) {
  return {context.handler, request.caller, *request.consistency};
}

GrpcStatus stopping() { return grpc_status_of(Outcome::kFailed, Reason::kShuttingDown); }

HttpReply hold_for_leader(DoorContext& context, HttpRequest&& request, HttpHandler& serve) {
  const Reply stopped = refused(Reason::kShuttingDown, {});
  HttpReply at_shutdown = gateway_error(stopped);
  at_shutdown.headers = capstan_headers(stopped, false, context.handler);
  if (request.waits_until == 0) request.waits_until = context.now + kLeaderWaitTimeout;
  return context.leader_waits->hold(
      std::move(request),
      [&context, &serve](HttpRequest&& again, HttpAnswer&& answer) {
        serve(context, std::move(again), std::move(answer));
      },
      std::move(at_shutdown));
}

// A call of several requests cannot be repeated halfway, so it waits before its first request.
bool must_wait_to_start(const DoorContext& context, const HttpRequest& request) {
  return context.default_mode() == Mode::kCp && context.leader_waits->should_hold(request);
}

// A cluster that has not formed yet reports kRecovering. Only linearizable requests and those
// without a level depend on a leader.
bool may_succeed_with_leader(const Reply& reply) {
  return reply.outcome == Outcome::kFailed &&
         (reply.level == ConsistencyLevel::kUnset ||
          reply.level == ConsistencyLevel::kLinearizable) &&
         (reply.reason == Reason::kNoQuorum || reply.reason == Reason::kNoLeader ||
          reply.reason == Reason::kRecovering);
}

Result<std::vector<WatchAsked>> decode_watch_requests(ByteView json) {
  std::vector<WatchAsked> requests;
  while (!json.empty()) {
    Result<WatchAsked> asked = decode_watch_asked(take_json_message(json), Syntax::kJson);
    if (!asked) return std::unexpected(asked.error());
    requests.push_back(std::move(*asked));
  }
  return requests;
}

// Messages as lines, as etcd's gateway writes them.
class Lines : public HttpStream {
 public:
  explicit Lines(ReadyNote note) : note_(std::move(note)) {}

  std::optional<std::string> next() final {
    if (!over_) {
      if (std::optional<std::string> json = message()) return "{\"result\":" + *json + "}\n";
    }
    return std::exchange(last_, std::nullopt);
  }
  bool ended() const final { return over_ && !last_; }
  void stop() final {
    if (!over_) end(stopping().code, stopping().text);
  }
  void on_ready(std::function<void()> ready) final { note_.give_to(std::move(ready)); }

 protected:
  // The next message as JSON; nullopt: nothing now, or end() was called.
  virtual std::optional<std::string> message() = 0;
  // Releases the source of the messages.
  virtual void close() = 0;

  void end() {
    over_ = true;
    close();
  }
  void end(GrpcCode code, std::string_view text) {
    const nlohmann::ordered_json error{{"grpc_code", static_cast<int>(code)},
                                       {"http_code", http_status_of(code)},
                                       {"message", text}};
    last_ = nlohmann::ordered_json{{"error", error}}.dump(
                -1, ' ', false, nlohmann::json::error_handler_t::replace) +
            '\n';
    end();
  }

 private:
  ReadyNote note_;
  std::optional<std::string> last_;
  bool over_ = false;
};

class WatchLines final : public Lines {
 public:
  // A stream that is not `interactive` ends with its last watch.
  WatchLines(const ReadyNote& note, DoorContext& context, const HttpRequest& request,
             bool interactive)
      : Lines(note),
        stream_(asker_of(context, request)
                    .watch({.ready = note.giver(), .require_leader = request.fail_fast == true})),
        interactive_(interactive) {}

  void run(std::vector<WatchAsked> requests) {
    for (WatchAsked& asked : requests) {
      if (auto* create = std::get_if<WatchRequest>(&asked)) {
        ++open_;
        stream_->create(std::move(*create));
      } else if (const auto* cancel = std::get_if<CancelWatch>(&asked)) {
        stream_->cancel(cancel->id);
      } else if (std::holds_alternative<AskProgress>(asked)) {
        stream_->ask_progress();
      }
    }
  }
  void receive(ByteView json) override {
    if (stream_ == nullptr) return;
    if (const Status bounded = check_json_limits(json); !bounded) {
      return end(GrpcCode::kInvalidArgument, bounded.error().context);
    }
    auto requests = decode_watch_requests(json);
    if (!requests) return end(GrpcCode::kInvalidArgument, requests.error().context);
    run(std::move(*requests));
  }

 private:
  std::optional<std::string> message() override {
    std::optional<WatchMessage> message = stream_->next();
    if (!message) return std::nullopt;
    if (message->end) {
      const CallEnd status = end_of(*message->end);
      end(status.code, status.text);
      return std::nullopt;
    }
    if (message->canceled && --open_ == 0 && !interactive_) end();
    return encode_watch_json(*message);
  }
  void close() override { stream_.reset(); }

  std::unique_ptr<WatchStream> stream_;
  const bool interactive_;
  std::size_t open_ = 0;
};

// Renews one lease after the other.
class KeepAliveLines final : public Lines {
 public:
  KeepAliveLines(const ReadyNote& note, Asker asker, std::vector<LeaseKeepAliveRequest> requests)
      : Lines(note), step_(std::move(asker), note.giver()), requests_(std::move(requests)) {
    step_.ask(requests_.front());
  }

 private:
  std::optional<std::string> message() override {
    std::optional<Reply> reply = step_.take();
    if (!reply) return std::nullopt;
    if (!is_ok(*reply)) {
      end(grpc_status_of(reply->outcome, reply->reason).code, grpc_message_of(*reply));
      return std::nullopt;
    }
    if (++answered_ == requests_.size()) {
      end();
    } else {
      step_.ask(requests_[answered_]);
    }
    return encode_etcd_json(GrpcMethod::kLeaseKeepAlive, *reply);
  }
  void close() override {}

  Step step_;
  std::vector<LeaseKeepAliveRequest> requests_;
  std::size_t answered_ = 0;
};

// The replies of Observe or Snapshot.
class ServiceLines final : public Lines {
 public:
  ServiceLines(GrpcMethod method, ReadyNote note, std::unique_ptr<ServiceCall> call)
      : Lines(std::move(note)), method_(method), call_(std::move(call)) {}

 private:
  std::optional<std::string> message() override {
    std::optional<ServiceMessage> message = call_->next();
    if (!message) return std::nullopt;
    if (*message) return encode_service_json(method_, **message);
    const CallEnd& how = message->error();
    how.code == GrpcCode::kOk ? end() : end(how.code, how.text);
    return std::nullopt;
  }
  void close() override { call_.reset(); }

  const GrpcMethod method_;
  std::unique_ptr<ServiceCall> call_;
};

class ServiceLater final : public HttpLater {
 public:
  ServiceLater(GrpcMethod method, ReadyNote note, std::unique_ptr<ServiceCall> call)
      : method_(method), note_(std::move(note)), call_(std::move(call)) {}

  std::optional<HttpReply> take() override {
    if (call_ == nullptr) return gateway_error(stopping().code, stopping().text);
    std::optional<ServiceMessage> message = call_->next();
    if (!message) return std::nullopt;
    if (*message) return HttpReply{.body = encode_service_json(method_, **message)};
    HttpReply out = gateway_error(message->error().code, message->error().text);
    // etcd reports client errors of these services as UNKNOWN. The body keeps that code.
    // kKeyNotFound describes the state of an election, not the request.
    const Reason reason = message->error().reason;
    if (out.status == 500 && reason != Reason::kKeyNotFound) {
      out.status = http_status_of(Outcome::kFailed, reason);
    }
    out.headers = "Capstan-Reason: " + std::string(to_text(reason)) + "\r\n";
    return out;
  }
  void stop() override { call_.reset(); }
  void on_ready(std::function<void()> ready) override { note_.give_to(std::move(ready)); }

 private:
  const GrpcMethod method_;
  ReadyNote note_;
  std::unique_ptr<ServiceCall> call_;
};

}  // namespace

void serve_gateway(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const GrpcMethod method = gateway_method_of(request.path);
  Result<RequestBody> body = decode_etcd_request(method, json_of(request), Syntax::kJson);
  if (!body) return answer(gateway_error(GrpcCode::kInvalidArgument, body.error().context));
  const bool writes = is_write(*body);
  const ReadyNote note;
  Request decoded{.body = std::move(*body),
                  .request_id = request.request_id,
                  .epoch = *request.epoch,
                  .caller = request.caller,
                  .after = request.after,
                  .more_ready = note.giver(),
                  .consistency = *request.consistency,
                  .wants_token = true};
  if (request.waits_until == 0) request.waits_until = context.now + kLeaderWaitTimeout;
  auto encode = [method, writes, limit = context.options.reply_bytes_max, note,
                 &handler = context.handler](Reply& reply) {
    limit_json_reply(reply, writes, JsonBytes::kBase64, limit);
    HttpReply out = reply.range != nullptr || is_ok(reply) ? HttpReply{} : gateway_error(reply);
    out.headers = capstan_headers(reply, writes, handler);
    if (reply.range != nullptr) {
      out.stream =
          stream_range(note, std::move(reply.range),
                       {range_head_json(reply.header), false, range_row_json, range_tail_json});
    } else if (is_ok(reply)) {
      out.body = encode_etcd_json(method, reply);
      // The call is a stream in gRPC, so its reply has the format of a stream.
      if (method == GrpcMethod::kLeaseKeepAlive) out.body = "{\"result\":" + out.body + "}\n";
    }
    return out;
  };
  handle_etcd_call(context.handler, std::move(decoded),
                   [encode = std::move(encode), jobs = &context.reply_jobs, &context,
                    weak_waits = std::weak_ptr(context.leader_waits), request = std::move(request),
                    answer = std::move(answer)](Reply reply) mutable {
                     // `context` is valid while its waits exist.
                     const auto waits =
                         may_succeed_with_leader(reply) ? weak_waits.lock() : nullptr;
                     if (waits && waits->should_hold(request)) {
                       return answer(hold_for_leader(context, std::move(request), serve_gateway));
                     }
                     answer_with(jobs, request.caller.gate, std::move(reply), std::move(encode),
                                 std::move(answer));
                   });
}

void serve_watch(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  auto requests = decode_watch_requests(json_of(request));
  if (!requests) return answer(gateway_error(GrpcCode::kInvalidArgument, requests.error().context));
  if (!std::holds_alternative<WatchRequest>(requests->front())) {
    return answer(gateway_error(GrpcCode::kInvalidArgument,
                                "the first message of a watch over HTTP must be a create_request"));
  }
  auto lines = std::make_unique<WatchLines>(ReadyNote(), context, request, false);
  lines->run(std::move(*requests));
  answer({.stream = std::move(lines), .unbounded = true});
}

void serve_websocket_watch(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  if (!request.websocket.requested) {
    HttpReply reply = text_reply(405, "Method Not Allowed\n");
    reply.headers = "Allow: POST\r\n";
    return answer(std::move(reply));
  }
  if (auto refusal = websocket_refusal(request.websocket)) return answer(std::move(*refusal));
  answer(accept_websocket(request.websocket,
                          std::make_unique<WatchLines>(ReadyNote(), context, request, true)));
}

void serve_keep_alive(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  std::vector<LeaseKeepAliveRequest> renewals;
  for (ByteView rest = json_of(request); !rest.empty();) {
    const Result<RequestBody> body =
        decode_etcd_request(GrpcMethod::kLeaseKeepAlive, take_json_message(rest), Syntax::kJson);
    if (!body) return answer(gateway_error(GrpcCode::kInvalidArgument, body.error().context));
    renewals.push_back(std::get<LeaseKeepAliveRequest>(*body));
  }
  // A single renewal reports its outcome in the status code and the headers.
  if (renewals.size() == 1) return serve_gateway(context, std::move(request), std::move(answer));
  if (must_wait_to_start(context, request)) {
    return answer(hold_for_leader(context, std::move(request), serve_keep_alive));
  }
  answer({.stream = std::make_unique<KeepAliveLines>(ReadyNote(), asker_of(context, request),
                                                     std::move(renewals))});
}

void serve_snapshot(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const ReadyNote note;
  // The backup command of every release uses this route, and expects Capstan's own format.
  auto call =
      open_service(asker_of(context, request), BackupRequest{.as_etcd = false}, note.giver());
  if (call == nullptr) return answer(absent(context, GrpcMethod::kSnapshot));
  answer({.stream = std::make_unique<ServiceLines>(GrpcMethod::kSnapshot, note, std::move(call))});
}

void serve_service_call(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const GrpcMethod method = gateway_method_of(request.path);
  const bool needs_cp = is_of_services(method);
  if (needs_cp && context.default_mode() == Mode::kAp) return answer(absent(context, method));
  Result<ServiceRequest> asked = decode_service_request(method, json_of(request), Syntax::kJson);
  if (!asked) return answer(gateway_error(GrpcCode::kInvalidArgument, asked.error().context));
  if (needs_cp && must_wait_to_start(context, request)) {
    return answer(hold_for_leader(context, std::move(request), serve_service_call));
  }
  const ReadyNote note;
  auto call = open_service(asker_of(context, request), std::move(*asked), note.giver());
  HttpReply reply;
  reply.unbounded = method == GrpcMethod::kLock || method == GrpcMethod::kCampaign ||
                    method == GrpcMethod::kObserve;
  if (method == GrpcMethod::kObserve) {
    reply.stream = std::make_unique<ServiceLines>(method, note, std::move(call));
  } else {
    reply.later = std::make_unique<ServiceLater>(method, note, std::move(call));
  }
  answer(std::move(reply));
}

}  // namespace capstan::net
