// AP mode: clients that go from node to node and take their token along. In the end: are all nodes
// equal, and was what each client saw causally consistent, with nothing missing that was
// acknowledged (lab/check/causal.h)?
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "lab/check/history.h"
#include "net/client/http_client.h"
#include "net/http/json_api.h"
#include "tests/soak/soak.h"

namespace capstan::soak {

class ApSoak final : public Soak {
 public:
  using Soak::Soak;

 private:
  struct Session {
    explicit Session(net::Loop& loop) : pause(loop) {}
    net::Timer pause;
    std::uint32_t client = 0;
    std::string token;
    Micros refused_since = 0;  // 0: it is served
  };

  void start_clients() override;
  void stop_clients() override { stopped_ = true; }
  bool all_answered() const override { return open_ == 0; }
  std::string unsettled() override;
  std::string judge() override;

  // `done` gets nothing where there was no answer, or none that is one.
  using Done = std::function<void(std::optional<Reply>)>;
  void call(std::uint32_t node, const std::string& path, const Request* request, Done done);

  void pause(Session& session);
  void next(Session& session);
  void answered(Session& session, std::size_t place, const std::optional<Reply>& reply);
  void take_token(Session& session, std::uint32_t node);
  void begin_anew(Session& session);
  void read_all(std::uint32_t node);

  std::unique_ptr<net::HttpClient> http_;
  std::vector<std::unique_ptr<Session>> sessions_;
  lab::History history_, afterwards_;
  std::uint32_t clients_ = 0;
  std::uint64_t values_ = 0;
  std::size_t open_ = 0;
  bool stopped_ = false, equal_ = false;
};

}  // namespace capstan::soak
