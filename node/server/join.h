// The network calls of a start: the questions of node/startup/start_plan.h, and the first copy.
#pragma once

#include <expected>
#include <string>

#include "core/storage/base.h"
#include "net/io/uv_loop.h"
#include "node/startup/start_plan.h"

namespace capstan::node {

class ProbeResponder;

// Waits up to ten seconds for an answer, on `loop`, which must not run yet.
StartAnswer ask_cluster(net::Loop& loop, const AuthenticateRequest& login,
                        const StartQuestion& question, const ServeConfig& config);
// The credentials in --user and --password, with which a node adds itself.
AuthenticateRequest join_login(const Parsed& flags);

// Fills the base of a new node with a copy of another's (ap/replica/base_copy.h), on `loop`
// likewise. Where nobody gives one it stays empty, and the members send what they have in another
// way.
Status copy_base(net::Loop& loop, const ServeConfig& config, Base& base, ProbeResponder& probes);

}  // namespace capstan::node
