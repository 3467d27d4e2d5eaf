#include "net/door/surplus_client.h"

#include "net/io/tls_refusal.h"
#include "net/service/http_message.h"

namespace capstan::net {
namespace {

std::string surplus_text(std::size_t limit) {
  return std::string(kMaxClientsText) + ": this node accepts " + std::to_string(limit) +
         " connections. Close some, or raise --max-clients and the open file limit";
}

}  // namespace

std::string surplus_resp_reply() { return "-ERR " + std::string(kMaxClientsText) + "\r\n"; }

std::string surplus_http_reply(std::size_t limit) {
  return http_refusal("503 Service Unavailable", surplus_text(limit));
}

std::string surplus_grpc_reply(std::size_t limit) {
  constexpr std::size_t kRefusedStream = 7;
  return http2_refusal(kRefusedStream, surplus_text(limit));
}

bool is_monitoring_request(ByteView bytes) {
  if (!bytes.starts_with("GET ") || bytes.find("\r\n\r\n") != bytes.size() - 4) return false;
  return is_monitoring_target(bytes.substr(4, bytes.find(' ', 4) - 4));
}

}  // namespace capstan::net
