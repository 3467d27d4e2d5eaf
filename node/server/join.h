// The first start of a node that joins a cluster: who is it, and as whom?
#pragma once

#include <expected>
#include <string>

#include "core/storage/base.h"
#include "net/io/uv_loop.h"
#include "node/config/serve_config.h"

namespace capstan::node {

class ProbeResponder;

// Completes a `config` that joins and whose data directory is not there yet: the cluster's id, its
// members and this node's own id among them. Through other nodes' client addresses (join_through)
// the node is added, too, unless it was before. Waits up to ten seconds for somebody to answer, on
// `loop`, which must not run yet. Any other new node asks its peers once, and joins if they already
// list it under another cluster or member ID.
//
// Errors: a sentence; nothing was written here, and at most the addition was made there.
std::expected<void, std::string> join_cluster(net::Loop& loop, ServeConfig& config,
                                              const AuthenticateRequest& login = {});
// The credentials in --user and --password, with which a node adds itself.
AuthenticateRequest join_login(const Parsed& flags);

// Fills the base of such a node with a copy of another's (ap/replica/base_copy.h), on `loop` likewise.
// Where nobody gives one it stays empty, and the members send what they have in another way.
Status copy_base(net::Loop& loop, const ServeConfig& config, Base& base, ProbeResponder& probes);

}  // namespace capstan::node
