// The command line's way to nodes: /api/v1 over HTTP, asked and waited for.
#pragma once

#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/util/time.h"
#include "net/client/http_client.h"
#include "net/service/handler.h"
#include "node/config/addresses.h"

namespace capstan::net {
class TlsContext;
}

namespace capstan::node {

struct ApiCall {
  Endpoint at;
  std::string method = "GET";
  std::string path;
  std::string body;
};

// What came back, or why nothing did.
struct ApiAnswer {
  enum class Failure {
    kNone,
    kNobody,   // no connection was made: nothing was sent
    kSilent,   // sent, no answer in time or the connection broke: it may have been applied
    kForeign,  // what answers there is not Capstan
    kTls,      // one side has TLS and the other not, or a certificate does not hold: nothing was
               // looked at
  };
  Failure failure = Failure::kNone;
  bool oversized = false;  // kSilent, because the reply exceeded the client's limit
  bool timed_out = false;  // kNobody or kSilent, because the host did not respond in time
  std::string why;  // a sentence without the address
  Endpoint at;
  std::string json;  // as it came
  Reply reply;
  std::string write_id;
  net::LabReply lab;  // of /api/v1/lab
  Micros took = 0;
};

// Replaces the reply of `answer`, and its JSON, with one that the client has determined itself.
void set_reply(ApiAnswer& answer, Reply reply);

class ApiClient {
 public:
  // `tls` is for calls whose endpoint has it; without it (null) they fail.
  explicit ApiClient(Micros timeout, std::shared_ptr<net::TlsContext> tls = nullptr);
  ~ApiClient();

  // Of whoever logged in; sent with every call from now on.
  void set_token(std::string token);

  // A call there, with TLS and token as these have them.
  net::HttpCall call_to(const Endpoint& at) const;
  // All at once; answers in the order of the calls.
  std::vector<ApiAnswer> ask_all(const std::vector<ApiCall>& calls);
  ApiAnswer ask(const ApiCall& call);
  // The index of the first endpoint that responds to a request without effect. Each has a head
  // start of at most a second over the next. If none responds, the error has every failure.
  std::expected<std::size_t, std::vector<ApiAnswer>> first_responding(
      const std::vector<Endpoint>& endpoints);
  // Later calls fail at once, as unsent, if their endpoint does not respond within `patience` now.
  void skip_silent(const std::vector<Endpoint>& endpoints, Micros patience);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace capstan::node
