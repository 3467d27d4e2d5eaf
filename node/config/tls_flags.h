// TLS as it is asked for on the command line: etcd's flags for a port of `serve`, etcdctl's for the
// commands that talk to nodes. Read, checked against each other, and their files loaded.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "net/io/tls_context.h"
#include "node/config/options.h"

namespace capstan::node {

struct ServeConfig;

// The client port speaks HTTP/1.1 and gRPC, and leaves the choice to the client.
inline constexpr std::string_view kClientPort = "";
// Between nodes it is frames (net/peer/frame.h); nobody else is to take that port for its own.
inline constexpr std::string_view kPeerPort = "peer-";

// The flags of a port begin with `port`: --cert-file or --peer-cert-file, and so on.
// Whether the port has a certificate, from files or generated.
bool has_certificate(const Parsed& parsed, std::string_view port);
// Refuses settings that contradict each other or could have no effect. It reads no file.
Checked<void> check_tls_flags(const Parsed& parsed, std::string_view port);
// Loads the TLS of both ports. It needs the listeners and the data directory. As in etcd,
// --trusted-ca-file alone demands certificates of its CA, and nodes verify each other with it.
Checked<void> read_tls(const Parsed& parsed, ServeConfig& config);
// Whether a reload applies `flag` to a port that has TLS and keeps it.
bool is_reloadable_tls_flag(std::string_view flag, std::string_view port);

// How the command line dials https:// endpoints: --cacert (else the system's authorities), --cert
// and --key, --insecure-skip-tls-verify, as etcdctl's. `protocol` is what it speaks inside.
Checked<std::shared_ptr<net::TlsContext>> client_tls(const Parsed& parsed,
                                                     const std::string& protocol = "http/1.1");
// True if one of these flags was given: an endpoint without a scheme then means https://.
bool asks_for_tls(const Parsed& parsed);

}  // namespace capstan::node
