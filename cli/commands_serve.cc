// capstan serve: a node until SIGTERM.
#include <arpa/inet.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <functional>
#include <memory>
#include <utility>

#include "cli/help.h"
#include "cli/reload.h"
#include "cli/subcommand.h"
#include "core/util/version.h"
#include "net/grpc/grpc_messages.h"
#include "net/io/uv_loop.h"
#include "node/config/etcd_flags.h"
#include "node/config/exit_codes.h"
#include "node/config/log_outputs.h"
#include "node/config/output.h"
#include "node/config/own_address.h"
#include "node/server/join.h"
#include "node/server/node.h"
#include "node/server/service_notify.h"
#include "node/server/store_repair.h"
#include "node/startup/restart_config.h"
#include "node/startup/start.h"

namespace capstan::node {
namespace {

// True unless another process listens there already. Asked before the data directory is touched, so
// that a second start by mistake writes nothing; the listeners themselves ask again.
bool looks_free(const HostPort& at) {
  if (at.port == 0) return true;
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  addrinfo* found = nullptr;
  if (getaddrinfo(at.host.c_str(), std::to_string(at.port).c_str(), &hints, &found) != 0) {
    return true;  // the listener has the better sentence
  }
  bool free = true;
  const int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd >= 0) {
    const int on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    free = bind(fd, found->ai_addr, found->ai_addrlen) == 0 || errno != EADDRINUSE;
    // bound but not listened on is fine for SO_REUSEADDR; only listening tells
    if (free) free = listen(fd, 1) == 0 || errno != EADDRINUSE;
    close(fd);
  }
  freeaddrinfo(found);
  return free;
}

// It is not an option, because container images often set ETCD_VERSION or CAPSTAN_VERSION.
bool is_version_flag(const std::string& arg) {
  return arg == "--version" || arg == "-version" || arg == "--version=true";
}

int exit_of(const Error& error) {
  switch (error.code) {
    case ErrorCode::kMismatch:
    case ErrorCode::kInvalid:
    case ErrorCode::kBusy:
    case ErrorCode::kExists:
    case ErrorCode::kNotFound:
      return kExitUsage;
    default:
      return kExitNo;
  }
}

int serve_command(const Invocation& call) {
  if (std::ranges::any_of(call.args, is_version_flag)) {
    return finish_output(print_page("capstan " + std::string(kVersion) +
                                    "\netcd Version: " + std::string(net::kEtcdVersion) + "\n"));
  }
  // Who reloads it while it still starts must not end it.
  const bool at_terminal = isatty(STDIN_FILENO) == 1;
  if (!at_terminal) std::signal(SIGHUP, SIG_IGN);
  auto parsed = parse_command("serve", call.args);
  if (!parsed) return call.fail(parsed.error().sentence);
  auto config = restart_config(*parsed);
  if (!config) return call.fail(config.error().sentence);
  set_trace_level(config->log_level);
  set_trace_format(config->log_format);
  if (auto opened = open_log_outputs(*parsed); !opened) return call.fail(opened.error().sentence);
  for (const std::string& note : config->notes) std::fprintf(stderr, "%s\n", note.c_str());
  for (const std::string& message : parsed->ignored) {
    trace(Level::kInfo, "setting_ignored", message);
  }

  if (uses_etcd_timings(*parsed)) {
    trace(Level::kInfo, "etcd_timings",
          "configured as etcd: the heartbeat interval is " +
              std::to_string(config->heartbeat_interval / kMillisecond) +
              " ms and the election timeout is " +
              std::to_string(config->election_timeout / kMillisecond) + " ms");
  }

  for (const auto* list : {&config->listen_client, &config->listen_peer}) {
    for (const HostPort& at : *list) {
      if (looks_free(at)) continue;
      const bool client = list == &config->listen_client;
      return call.fail(
          (client ? "the client address " : "the peer address ") + to_text(at) +
          " is in use by another process. Stop that process, or choose another "
          "address with --listen=HOST:PORT" +
          (client ? " or --listen-client-urls." : " (peers use PORT + 1) or --listen-peer-urls."));
    }
  }

  net::Loop loop;
  const Result<NodeFiles> files = read_node_files(posix_file_system(), config->data_dir);
  if (const Status ok = settle_own_address(loop, *config, files && !files->identity); !ok) {
    return call.fail(ok.error().context, exit_of(ok.error()));
  }
  Result<StartPlan> plan =
      prepare_start(posix_file_system(), *std::move(config),
                    std::bind_front(ask_cluster, std::ref(loop), join_login(*parsed)));
  if (!plan) return call.fail(plan.error().context, exit_of(plan.error()));
  Result<std::unique_ptr<Node>> node = Node::start(loop, *std::move(plan));
  if (!node) return call.fail(node.error().context, exit_of(node.error()));

  int code = kExitDone;
  bool stopping = false;
  const auto on_stop = [&] {
    if (std::exchange(stopping, true)) return;
    if (code != Node::kRestart) notify_stopping();
    (*node)->stop([&] { loop.stop(); });
  };
  const auto on_signal = [&, signalled = std::make_shared<bool>(false)] {
    if (std::exchange(*signalled, true)) _exit(kExitInterrupted);  // asked twice: at once
    if (code == Node::kRestart) code = kExitDone;
    on_stop();
  };
  (*node)->on_exit([&](int exit_code, const std::string& reason) {
    code = exit_code;
    std::fprintf(stderr, "capstan serve: %s\n", reason.c_str());
    on_stop();
  });
  loop.on_signal(SIGTERM, on_signal);
  loop.on_signal(SIGINT, on_signal);
  // Also what a terminal says when it closes: who was started there then stops with it.
  loop.on_signal(SIGHUP, [&] {
    if (at_terminal && isatty(STDIN_FILENO) == 0) return on_signal();
    reload(call.args, *parsed, **node);
  });
  std::printf("%s\n", (*node)->ready_line().c_str());
  std::fflush(stdout);
  // Recovery is complete and the ports are open. Waiting for a quorum as well would block
  // `systemctl start` on the first node of a cluster; /readyz reports the quorum.
  notify_ready((*node)->ready_line());
  loop.run();
  loop.on_signal(SIGTERM, nullptr);
  loop.on_signal(SIGINT, nullptr);
  loop.on_signal(SIGHUP, nullptr);
  node->reset();
  if (code != Node::kRestart) return code;
  restart_server();
  return call.fail("cannot restart; start the node again with the same flags", kExitNo);
}

}  // namespace

extern const Subcommand kServeCommand = {.name = "serve",
                                         .group = "Cluster",
                                         .summary = "run a node",
                                         .is_server = true,
                                         .run = serve_command,
                                         .help = R"(capstan serve --mode=cp|ap [flags]    run a node

    capstan serve --mode=cp
    capstan serve --mode=ap --name=n1 --join=10.0.0.1,10.0.0.2,10.0.0.3
    capstan serve --mode=cp --name=n1 --join=:2379,:2479,:2579

Unnamed members in --join are n1, n2, ... in order. etcd's URL flags and
--initial-cluster can replace --listen and --join. All client
protocols share one port. An https:// address accepts only TLS.
Joining needs --user=NAME:PASSWORD if logins are required.
capstan help etcd lists further flags: TLS policy, request limits and listeners.

SIGTERM stops the node gracefully. SIGHUP reloads only the log settings, disk
limits and TLS files.
Under systemd (Type=notify), the node sends READY=1 once its ports are open.
)"};

}  // namespace capstan::node
