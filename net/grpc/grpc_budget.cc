// Keeps the streams of an HTTP/2 connection within the memory budget (net/service/client_budget.h).
#include <algorithm>
#include <utility>

#include "net/grpc/grpc_session.h"

namespace capstan::net {
namespace {

constexpr std::size_t kCallMemoryBytes = 2048;  // a Call, its small buffers and nghttp2's stream
constexpr std::size_t kWaitingInputBytes = std::size_t{4} << 20;

}  // namespace

void GrpcSession::open_call(std::int32_t stream) {
  arriving_.method.clear();
  arriving_.authority.clear();
  arriving_.http.reset();
  arriving_.bytes = 0;
  arriving_.malformed = false;
  if (spare_.empty()) {
    calls_.push_back(std::make_unique<Call>());
    account().set(MemoryUse::kState, calls_.size() * kCallMemoryBytes);
    spare_.push_back(calls_.back().get());
  }
  Call* call = spare_.back();
  spare_.pop_back();
  call->stream = stream;
  call->place = live_.size();
  live_.push_back(call);
  nghttp2_session_set_stream_user_data(h2_, stream, call);
}

void GrpcSession::close_call(Call& call) {
  count_end(call, GrpcCode::kCanceled);  // before it was answered
  give_buffer(call.header_budget);
  give_back(call);
  release_output(call.out.size());
  if (call.waits) {
    std::erase(waiting_calls_, &call);
    std::erase(waiting_streams_, &call);
  }
  live_[call.place] = live_.back();
  live_[call.place]->place = call.place;
  live_.pop_back();
  call.clear();
  spare_.push_back(&call);
}

void GrpcSession::free_idle_calls() {
  if (!live_.empty() || context().now - last_heard_ < kSecond) return;
  last_ = nullptr;
  spare_.clear();
  calls_.clear();
  account().set(MemoryUse::kState, 0);
}

// A call keeps some of its headers. The stream limit alone bounds small ones.
bool GrpcSession::charge_headers(Call& call) {
  constexpr std::size_t kUnchargedBytes = 1024;
  if (arriving_.bytes <= kUnchargedBytes) return true;
  if (arriving_.bytes <= kHttpHeaderBytesMax && take_input(arriving_.bytes)) {
    call.header_budget = arriving_.bytes;
    return true;
  }
  std::string().swap(call.token);
  std::string().swap(call.after);
  return false;
}

// Refusing single calls is better than the budget closing the whole connection.
bool GrpcSession::take_input(std::size_t bytes) {
  const std::size_t held = account().usage()[MemoryUse::kInput];
  return held + bytes <= context().options.memory_bytes_max / 2 && take_buffer(bytes);
}

// Unsent replies need the client's window updates, so reading stops only when there are none.
bool GrpcSession::full() const {
  return !waiting_calls_.empty() && output_bytes() == 0 &&
         account().usage()[MemoryUse::kInput] > kWaitingInputBytes;
}

bool GrpcSession::admit_call(Call& call) {
  const bool is_probe = call.http ? is_monitoring_target(call.http->request.path)
                                  : call.method == GrpcMethod::kHealthCheck;
  if (is_probe ? account().admit_probe() : waiting_calls_.empty() && account().admit_request()) {
    return true;
  }
  if (!std::exchange(call.waits, true)) waiting_calls_.push_back(&call);
  return false;
}

// Keep-alive replies are small, and a client that misses them gives up its lease.
bool GrpcSession::admit_message(Call& call) {
  if (call.method == GrpcMethod::kLeaseKeepAlive || account().admit_output()) return true;
  if (!std::exchange(call.waits, true)) waiting_streams_.push_back(&call);
  return false;
}

void GrpcSession::resume_admitted() {
  if (broken_) return;
  if (!waiting_streams_.empty() && account().admit_output()) {
    for (Call* call : std::exchange(waiting_streams_, {})) {
      call->waits = false;
      nghttp2_session_resume_data(h2_, call->stream);
    }
  }
  while (!waiting_calls_.empty() && account().admit_request()) {
    Call& call = *waiting_calls_.front();
    waiting_calls_.pop_front();
    call.waits = false;
    if (!call.answered) dispatch(call);  // its deadline may have passed
  }
}

// The whole of call.out stays charged until its last byte is copied. It is empty afterwards.
std::size_t GrpcSession::copy_output(Call& call, std::uint8_t* to, std::size_t room) {
  const std::size_t bytes = std::min(room, call.out.size() - call.sent);
  call.out.copy(reinterpret_cast<char*>(to), bytes, call.sent);
  call.sent += bytes;
  if (call.sent == call.out.size()) {
    release_output(std::exchange(call.sent, 0));
    call.out.clear();
    trim_buffer(call.out);
  }
  return bytes;
}

}  // namespace capstan::net
