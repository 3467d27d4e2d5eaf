// The front door: one client port for every protocol. The first bytes tell which:
//
//   "PRI * HTTP/2.0"   gRPC, the etcd v3 API        net/grpc/grpc_server.h
//   a method and /     HTTP/1.1                     net/http/http_server.h
//   '*', or a word     the Redis protocol           net/resp/resp_server.h
//
// With a TlsContext these are the first bytes inside of TLS. Who speaks plaintext there is told so,
// and so is who speaks TLS where there is none (net/io/tls_refusal.h).
//
// Each address has its own use of TLS and its own set of services (net/service/listener.h).
//
// Bounded in every direction: connections (net/door/surplus_client.h), their memory
// (net/service/client_budget.h), time to say the first word. What clients send in one turn of the
// loop is answered with at most one write per connection and turn.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/util/limits.h"
#include "core/util/result.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "net/grpc/grpc_messages.h"
#include "net/service/client_budget.h"
#include "net/service/door_options.h"
#include "net/service/handler.h"
#include "net/service/reasons.h"

namespace capstan::net {

class Loop;

// Connections beyond DoorOptions::connections_max that stay open until they can be told why.
inline constexpr std::size_t kSurplusConnectionsMax = 16;

class Door {
 public:
  // Listens on every address or none. The loop and the handlers must outlive the door.
  //   errors  kExists   an address is in use
  //           kIo       anything else, with the address
  static Result<std::unique_ptr<Door>> open(Loop& loop, Handler& handler, AdminHandler& admin,
                                            DoorOptions options);
  // Serves only /livez, /readyz and /health. Every other request is refused with the detail of
  // the first failed check; `health` must always return one.
  // With `blocked`, it accepts from the sockets of that door, which has the same addresses. The
  // thread of `blocked` must not use that door or its TLS context until the result is destroyed.
  static Result<std::unique_ptr<Door>> open_for_probes(Loop& loop, std::function<Health()> health,
                                                       DoorOptions options, const Door* blocked);
  virtual ~Door() = default;

  // Ports as bound, in the order of DoorOptions::listen.
  virtual std::vector<std::uint16_t> ports() const = 0;
  virtual DoorCounts counts() const = 0;
  // Replaces DoorOptions::connections_max. Open connections stay.
  virtual void set_connections_max(std::size_t count) = 0;

  // Produces and hands to the sockets what the answers of this turn gave. The door calls it itself
  // after each turn of the loop; a node that ends its turn later calls it then.
  virtual void flush() = 0;

  // Orderly stop: no new connections, GOAWAY to gRPC clients, `Connection: close` to HTTP ones;
  // `done` once every request in flight is answered, at the latest after `grace`.
  virtual void close(Micros grace, std::move_only_function<void()> done) = 0;
};

}  // namespace capstan::net
