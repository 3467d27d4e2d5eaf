// A client as it asks: the node behind the door, in the name of whoever the client says it is.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "net/service/handler.h"

namespace capstan::net {

struct Asker {
  Handler& handler;
  Caller caller = {};
  Consistency consistency = {};

  void ask(RequestBody body, Answer answer) const {
    handler.handle(
        {.body = std::move(body), .request_id = {}, .caller = caller, .consistency = consistency},
        std::move(answer));
  }
  std::unique_ptr<WatchStream> watch(WatchOptions options) const {
    options.caller = caller;
    return handler.watch(std::move(options));
  }
  std::unique_ptr<BackupStream> backup(bool as_etcd, std::function<void()> ready) const {
    return as_etcd ? handler.etcd_snapshot(caller, std::move(ready))
                   : handler.backup(caller, std::move(ready));
  }
};

}  // namespace capstan::net
