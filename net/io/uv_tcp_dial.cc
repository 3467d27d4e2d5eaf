#include "net/io/uv_tcp_dial.h"

#include <fcntl.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "core/util/url.h"
#include "net/io/uv_tcp_state.h"
#include "net/io/uv_unix.h"

namespace capstan::net {

namespace {

constexpr int kBacklog = 1024;

std::string address_text(const sockaddr_storage& address) {
  std::array<char, INET6_ADDRSTRLEN + 1> host{};
  if (address.ss_family == AF_INET6) {
    const auto& v6 = reinterpret_cast<const sockaddr_in6&>(address);
    uv_ip6_name(&v6, host.data(), host.size());
    return '[' + std::string(host.data()) + "]:" + std::to_string(ntohs(v6.sin6_port));
  }
  const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
  uv_ip4_name(&v4, host.data(), host.size());
  return std::string(host.data()) + ':' + std::to_string(ntohs(v4.sin_port));
}

std::uint16_t port_of(const sockaddr_storage& address) {
  return ntohs(address.ss_family == AF_INET6
                   ? reinterpret_cast<const sockaddr_in6&>(address).sin6_port
                   : reinterpret_cast<const sockaddr_in&>(address).sin_port);
}

sockaddr_storage with_port(sockaddr_storage address, std::uint16_t port) {
  (address.ss_family == AF_INET6 ? reinterpret_cast<sockaddr_in6&>(address).sin6_port
                                 : reinterpret_cast<sockaddr_in&>(address).sin_port) = htons(port);
  return address;
}

// A host that has vanished is noticed after two minutes. libuv's interval depends on its version.
void enable_keepalive(uv_tcp_t& tcp) {
  constexpr int kIdleSeconds = 60, kIntervalSeconds = 15, kProbes = 4;
  uv_os_fd_t fd = -1;
  if (uv_fileno(reinterpret_cast<uv_handle_t*>(&tcp), &fd) != 0) return;
  uv_tcp_keepalive(&tcp, 1, kIdleSeconds);
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &kIntervalSeconds, sizeof kIntervalSeconds);
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &kProbes, sizeof kProbes);
}

// A numeric address needs no look-up.
bool parse_numeric(const std::string& host, std::uint16_t port, sockaddr_storage& out) {
  out = {};
  return uv_ip4_addr(host.c_str(), port, reinterpret_cast<sockaddr_in*>(&out)) == 0 ||
         uv_ip6_addr(host.c_str(), port, reinterpret_cast<sockaddr_in6*>(&out)) == 0;
}

// A dial to a free port of this machine may be given that very port to dial from, and connects to
// itself; that is "nobody there" (and would keep the real owner from binding it).
bool connected_to_itself(const uv_tcp_t& tcp) {
  sockaddr_storage here{}, there{};
  int here_size = sizeof here, there_size = sizeof there;
  return uv_tcp_getsockname(&tcp, reinterpret_cast<sockaddr*>(&here), &here_size) == 0 &&
         uv_tcp_getpeername(&tcp, reinterpret_cast<sockaddr*>(&there), &there_size) == 0 &&
         address_text(here) == address_text(there);
}

void on_handle_closed(uv_handle_t* handle) noexcept {
  delete static_cast<TcpHandle*>(handle->data);
}

}  // namespace

TcpHandle* open_handle(Loop::State& loop, const std::string& socket) {
  auto* handle = new TcpHandle;
  handle->socket = socket;
  CAPSTAN_ASSERT((socket.empty() ? uv_tcp_init(&loop.uv, &handle->uv)
                                 : uv_pipe_init(&loop.uv, &handle->pipe, 0)) == 0);
  as_handle(handle)->data = handle;
  return handle;
}

void close_handle(TcpHandle* handle, bool abort) {
  if (handle->closing) return;
  handle->closing = true;
  if (abort && handle->socket.empty() && uv_tcp_close_reset(&handle->uv, on_handle_closed) == 0)
    return;
  uv_close(as_handle(handle), on_handle_closed);
}

void close_lingering(uv_handle_t* handle, void*) noexcept {
  if ((handle->type == UV_TCP || handle->type == UV_NAMED_PIPE) && handle->data != nullptr) {
    close_handle(static_cast<TcpHandle*>(handle->data), false);
  }
}

std::string prepare_socket(TcpHandle* handle) {
  if (!handle->socket.empty()) return handle->socket;
  sockaddr_storage address{};
  int size = sizeof address;
  const int code = uv_tcp_getpeername(&handle->uv, reinterpret_cast<sockaddr*>(&address), &size);
  uv_tcp_nodelay(&handle->uv, 1);
  enable_keepalive(handle->uv);
  return code == 0 ? address_text(address) : std::string();
}

// ---- Dialer -------------------------------------------------------------------------------------

void Dialer::start(const std::string& host, std::uint16_t port, Done done) {
  CAPSTAN_ASSERT(!done_);
  done_ = std::move(done);
  if (const auto path = socket_path(host)) return connect_socket(host, std::string(*path));
  if (sockaddr_storage numeric; parse_numeric(host, port, numeric)) {
    addresses_ = {numeric};
    return try_next();
  }
  lookup_ = std::make_shared<bool>();
  loop_.resolver->resolve(host, lookup_, [this, port](const Resolved& found) {
    if (!found) return done_(std::unexpected(found.error()));
    for (const sockaddr_storage& address : *found) addresses_.push_back(with_port(address, port));
    try_next();
  });
}

void Dialer::cancel(bool abort) {
  lookup_.reset();
  for (TcpHandle* handle : std::exchange(attempts_, {})) {
    handle->connect_request.data = nullptr;  // libuv still calls back, with UV_ECANCELED
    close_handle(handle, abort);
  }
}

void Dialer::add_attempt() {
  if (!attempts_.empty()) try_next();
}

void Dialer::try_next() {
  stage_ = DialStage::kConnect;
  while (next_ < addresses_.size()) {
    const auto* address = reinterpret_cast<const sockaddr*>(&addresses_[next_++]);
    TcpHandle* handle = open_handle(loop_);
    handle->connect_request.data = this;
    last_error_ = uv_tcp_connect(&handle->connect_request, &handle->uv, address, on_connected);
    if (last_error_ == 0) return attempts_.push_back(handle);
    close_handle(handle, false);
  }
  if (!attempts_.empty()) return;
  if (last_error_ == UV_ECONNREFUSED || last_error_ == UV_ENOENT) stage_ = DialStage::kRefused;
  done_(std::unexpected(last_error_ == 0 ? "no address found" : uv_text(last_error_)));
}

void Dialer::connect_socket(const std::string& host, const std::string& path) {
  stage_ = DialStage::kConnect;
  if (!fits_socket_address(path)) return done_(std::unexpected(uv_text(UV_ENAMETOOLONG)));
  TcpHandle* handle = attempts_.emplace_back(open_handle(loop_, host));
  handle->connect_request.data = this;
  uv_pipe_connect(&handle->connect_request, &handle->pipe, path.c_str(), on_connected);
}

void Dialer::on_connected(uv_connect_t* request, int status) noexcept {
  if (auto* self = static_cast<Dialer*>(request->data)) self->connected(request, status);
}

void Dialer::connected(const uv_connect_t* request, int status) {
  const auto attempt = std::ranges::find_if(
      attempts_, [request](const TcpHandle* each) { return &each->connect_request == request; });
  CAPSTAN_ASSERT(attempt != attempts_.end());
  TcpHandle* handle = *attempt;
  attempts_.erase(attempt);
  if (status == 0 && handle->socket.empty() && connected_to_itself(handle->uv))
    status = UV_ECONNREFUSED;
  if (status >= 0) {
    stage_ = DialStage::kConnected;
    cancel(false);
    return done_(handle);
  }
  last_error_ = status;
  close_handle(handle, status == UV_ECONNREFUSED);
  try_next();
}

// ---- Listener -----------------------------------------------------------------------------------

struct TcpListener::State : std::enable_shared_from_this<TcpListener::State> {
  explicit State(Loop& the_loop) : owner_loop(the_loop), loop(the_loop.state()) {}
  void open(const std::string& host, Accept on_accept, std::shared_ptr<TlsContext> context,
            bool plaintext_too);
  int listen();  // returns a libuv error code
  void connection(int status);

  Loop& owner_loop;
  Loop::State& loop;
  TcpHandle* handle = nullptr;
  Accept accept;
  std::shared_ptr<TlsContext> tls;  // null: plaintext
  bool allow_plaintext = false;
  std::string address;
  std::uint16_t port = 0;
};

void TcpListener::State::open(const std::string& host, Accept on_accept,
                              std::shared_ptr<TlsContext> context, bool plaintext_too) {
  handle = open_handle(loop, socket_path(host).value_or("").empty() ? "" : host);
  handle->owner = shared_from_this();
  accept = std::move(on_accept);
  tls = std::move(context);
  allow_plaintext = plaintext_too;
}

int TcpListener::State::listen() {
  const int code =
      uv_listen(as_stream(handle), kBacklog, [](uv_stream_t* server, int status) noexcept {
        auto* self = static_cast<TcpHandle*>(server->data);
        static_cast<State*>(self->owner.get())->connection(status);
      });
  address = handle->socket;
  if (code != 0 || !address.empty()) return code;
  sockaddr_storage bound{};
  int size = sizeof bound;
  uv_tcp_getsockname(&handle->uv, reinterpret_cast<sockaddr*>(&bound), &size);
  port = port_of(bound);
  address = address_text(bound);
  return 0;
}

void TcpListener::State::connection(int status) {
  if (status < 0 || handle == nullptr) return;
  TcpHandle* accepted = open_handle(loop, handle->socket);
  if (uv_accept(as_stream(handle), as_stream(accepted)) != 0) return close_handle(accepted, false);
  auto stream = std::make_shared<TcpStream::State>(owner_loop);
  if (tls) {
    stream->tls = std::make_unique<TlsLayer>(tls);
    stream->tls->optional = allow_plaintext;
  }
  stream->adopt(accepted);
  loop.open_turn();
  const auto self = shared_from_this();  // accept() may destroy the listener
  accept(std::make_unique<TcpStream>(std::move(stream)));
}

Result<std::unique_ptr<TcpListener>> TcpListener::listen(Loop& loop, const std::string& host,
                                                         std::uint16_t port, Accept accept,
                                                         std::shared_ptr<TlsContext> tls,
                                                         bool allow_plaintext) {
  const std::string path(socket_path(host).value_or(""));
  const bool is_socket = !path.empty();
  const std::string what = "listen " + (is_socket ? host : to_text(HostPort{host, port})) + ": ";
  sockaddr_storage address{};
  if (is_socket) {
    const Status removed = remove_stale_socket(path);
    if (!removed) return fail(removed.error().code, what + removed.error().context);
  } else if (!parse_numeric(host, port, address)) {
    const Resolved found = resolve_blocking(host);
    if (!found) return fail(ErrorCode::kTemporary, what + found.error());
    address = with_port(found->front(), port);
  }
  auto state = std::make_shared<State>(loop);
  state->open(host, std::move(accept), std::move(tls), allow_plaintext);
  TcpHandle* handle = state->handle;
  auto listener = std::make_unique<TcpListener>(state);  // closes the handle on any way out
  int code = is_socket ? uv_pipe_bind(&handle->pipe, path.c_str())
                       : uv_tcp_bind(&handle->uv, reinterpret_cast<const sockaddr*>(&address), 0);
  if (code == 0) code = state->listen();
  if (code != 0) {
    return fail(code == UV_EADDRINUSE      ? ErrorCode::kExists
                : code == UV_EADDRNOTAVAIL ? ErrorCode::kTemporary
                                           : ErrorCode::kIo,
                what + uv_text(code));
  }
  return listener;
}

Result<std::unique_ptr<TcpListener>> TcpListener::share(Loop& loop, const std::string& host,
    int descriptor, Accept accept, std::shared_ptr<TlsContext> tls, bool allow_plaintext) {
  const int copy = fcntl(descriptor, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  if (copy < 0) return fail(ErrorCode::kTemporary, "dup: " + uv_text(-errno));
  auto state = std::make_shared<State>(loop);
  state->open(host, std::move(accept), std::move(tls), allow_plaintext);
  auto listener = std::make_unique<TcpListener>(state);
  TcpHandle* handle = state->handle;
  int code =
      handle->socket.empty() ? uv_tcp_open(&handle->uv, copy) : uv_pipe_open(&handle->pipe, copy);
  if (code != 0) close(copy);
  if (code == 0) code = state->listen();
  if (code != 0) return fail(ErrorCode::kIo, "listen " + host + ": " + uv_text(code));
  return listener;
}

int TcpListener::descriptor() const {
  uv_os_fd_t fd = -1;
  uv_fileno(as_handle(state_->handle), &fd);
  return fd;
}

TcpListener::~TcpListener() {
  if (state_->handle != nullptr) close_handle(std::exchange(state_->handle, nullptr), false);
}

std::uint16_t TcpListener::port() const { return state_->port; }
const std::string& TcpListener::address() const { return state_->address; }

}  // namespace capstan::net
