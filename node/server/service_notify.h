// State notifications for systemd (Type=notify). They do nothing unless NOTIFY_SOCKET is set.
#pragma once

#include <string>

namespace capstan::node {

// Sends READY=1. `status` is the line that `systemctl status` shows.
void notify_ready(const std::string& status);

// Sends STOPPING=1.
void notify_stopping();

// Removes NOTIFY_SOCKET from the environment, so that the nodes a command spawns do not report
// their state as that of the enclosing service. Call it before starting any thread.
void disable_service_notifications();

}  // namespace capstan::node
