#include "node/server/service_notify.h"

#include <systemd/sd-daemon.h>

#include <cstdlib>
#include <string>
#include <system_error>

#include "core/util/trace.h"

namespace capstan::node {
namespace {

void notify_service_manager(const std::string& state) {
  // NOTIFY_SOCKET stays set for STOPPING=1 and for a node that restarts to repair a store.
  const int result = sd_notify(/*unset_environment=*/0, state.c_str());
  if (result >= 0) return;
  trace(Level::kWarn, "notify_failed",
        "cannot notify the service manager through NOTIFY_SOCKET: " +
            std::generic_category().message(-result));
}

}  // namespace

void notify_ready(const std::string& status) {
  notify_service_manager("READY=1\nSTATUS=" + status);
}

void notify_stopping() { notify_service_manager("STOPPING=1\nSTATUS=shutting down"); }

void disable_service_notifications() { unsetenv("NOTIFY_SOCKET"); }

}  // namespace capstan::node
