// TCP for everyone: listener and stream, for the peer links, the front door and the clients.
// A host may also name a Unix socket (core/util/url.h).
//
// A stream reads into one buffer shared by the whole loop (views die with the callback) and writes
// at the end of the turn: what write() was given in one turn leaves in one writev. Its queue is
// bounded: a reader that is too slow loses its connection, not our memory.
//
// Life: the owner holds a unique_ptr. Destroying it closes at once, in any callback, its own
// included; what was not yet written is dropped, and no callback follows. When the connection ends
// by itself, on_close() says why, once, and nothing follows either; the object may then be
// destroyed at leisure.
//
// With a TlsContext the stream is encrypted, and its owner need not know: on_connect() comes once
// the handshake is done, bytes written before wait for it, and queues, bounds and pauses mean plain
// bytes as before (on their way out up to 256 KiB of them are already encrypted). A handshake that
// fails, or takes longer than its context allows, ends the stream.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/util/result.h"
#include "core/util/types.h"
#include "net/io/dial_stage.h"
#include "net/io/tls_policy.h"
#include "net/io/uv_loop.h"

namespace capstan::net {

class TlsContext;

// Finished streams of one loop that keep their descriptor until the other side has closed too.
inline constexpr std::size_t kLingeringMax = 32;

enum class CloseReason {
  kEnd,            // the other side closed in order
  kReset,          // the other side, or a firewall, reset it
  kCannotConnect,  // refused, unreachable, no such host, left during TLS: nothing was ever sent
  kQueueFull,      // more than queue_bytes_max waited to be written
  kFinished,       // our own finish(), all written
  kNoTls,          // no TLS with the other side: nothing of ours was looked at
  kPlaintext,      // likewise, because it answered a TLS handshake in plaintext
  kError,          // anything else
};

class StreamEvents {
 public:
  virtual ~StreamEvents() = default;
  virtual void on_connect() {}  // outgoing streams only, before any byte
  // Valid during the call only.
  virtual void on_bytes(ByteView bytes) = 0;
  // `text` for people: "connect 127.0.0.1:2380: connection refused".
  virtual void on_close(CloseReason why, const std::string& text) = 0;
  // After allow_half_close(): the other side has sent everything, and may still be reading.
  virtual void on_input_end() {}
  // The most that the next read may take from the socket.
  virtual std::size_t read_limit() const { return SIZE_MAX; }
  // The queue has fallen below half of what want_drained() asked for.
  virtual void on_drained() {}
  // Accepted for TLS, but the other side began in plaintext, with `bytes`. What is written within
  // this call leaves in plaintext, to say so; then the stream finishes. Nothing else is ever read.
  virtual void on_plaintext(ByteView bytes) { (void)bytes; }
};

struct StreamCounts {  // of the wire
  std::uint64_t bytes_in = 0;
  std::uint64_t bytes_out = 0;  // taken by the kernel
};

class TcpStream {
 public:
  // Looks the host up, tries its addresses in turn, and says on_connect() or on_close() in a later
  // turn. Bytes written meanwhile wait in the queue. With `tls` the other side's certificate must
  // be for `host`.
  static std::unique_ptr<TcpStream> connect(Loop& loop, const std::string& host, std::uint16_t port,
                                            StreamEvents& events,
                                            std::shared_ptr<TlsContext> tls = nullptr);
  ~TcpStream();
  TcpStream(TcpStream&&) = delete;

  // An accepted stream is silent until someone listens to it; also hands a stream from one listener
  // to the next (the door does, once it knows the protocol).
  void set_events(StreamEvents& events);

  // Queues bytes; small ones are joined, large ones (4 KiB on) moved without a copy. After the end
  // of the connection it does nothing. Past queue_bytes_max the stream closes with kQueueFull, in a
  // later turn.
  void write(std::string bytes);
  void write(ByteView bytes);
  void write(const char* text) { write(ByteView(text)); }
  // Shared bytes are not copied however often they are sent.
  void write(SharedBytes bytes);
  // Passes the queue to the kernel now instead of at the end of the turn, so that the other side
  // can work during the rest of the turn. It makes no callback.
  void flush();
  void set_queue_bytes_max(std::size_t bytes);  // default: kClientWriteQueueBytesMax

  // Waiting here, not yet taken by the kernel.
  std::size_t queued_bytes() const;
  // Asks for one on_drained() once the queue is below half of `bytes`.
  void want_drained(std::size_t bytes);

  // Stops and resumes reading: the kernel's buffer fills, then the sender waits.
  void pause_reading();
  // One of many, none of whom may hold up the others: in a turn that is long already it reads
  // little.
  void be_modest();
  void resume_reading();
  // The end of the input calls on_input_end() and leaves the stream open for writing.
  void allow_half_close();
  // Whether the connection was reset or has timed out. A stream that neither reads nor writes does
  // not notice that by itself.
  bool broken() const;
  // Bytes in the kernel that the other side has not acknowledged.
  std::size_t unacknowledged_bytes() const;

  // Writes what is queued, then closes; on_close(kFinished) follows. Reading stops now.
  void finish();
  // Makes the close an abortive one: the other side learns of it at once, the queue is dropped. No
  // on_close() follows.
  void reset();
  // Frees the descriptor at once, after one attempt to send `text` if the stream is plaintext and
  // has sent nothing. No on_close() follows.
  void close_with(ByteView text);

  bool open() const;       // neither closed nor closing
  bool connected() const;  // open, and the connection stands
  // Only for an outgoing stream. After a failure, it is the stage that failed.
  DialStage dial_stage() const;
  // "10.0.0.2:51034"; empty before the connection stands.
  const std::string& remote() const;
  // The last common name in the certificate the other side showed; empty: it showed none.
  std::string certificate_name() const;
  CertificateHosts certificate_hosts() const;
  bool certificate_covers(const std::string& host) const;
  bool encrypted() const;
  const StreamCounts& counts() const;

  struct State;  // for net/io/uv_tcp.cc only
  explicit TcpStream(std::shared_ptr<State> state) : state_(std::move(state)) {}

 private:
  std::shared_ptr<State> state_;
};

class TcpListener {
 public:
  using Accept = std::move_only_function<void(std::unique_ptr<TcpStream>)>;

  // Binds and listens; blocks for the look-up of a host name (an IPv4 address is preferred, as etcd
  // and the seed exercise mean by `localhost`). Port 0 takes any free one. No-delay is set on all
  // streams. `accept` is called within turns; with `tls` the handshake begins when someone listens
  // to the stream.
  // With `allow_plaintext`, a connection that does not begin with TLS stays plaintext; nothing may
  // be written to it before its first bytes. A socket file is removed with its listener.
  //   errors  kExists   address in use         kNotFound  no such host or address here
  //           kIo       anything else; the context is a sentence: "listen 127.0.0.1:80: ..."
  static Result<std::unique_ptr<TcpListener>> listen(Loop& loop, const std::string& host,
                                                     std::uint16_t port, Accept accept,
                                                     std::shared_ptr<TlsContext> tls = nullptr,
                                                     bool allow_plaintext = false);
  // Accepts from a duplicate of another listener's descriptor(), possibly on another loop.
  static Result<std::unique_ptr<TcpListener>> share(Loop& loop, const std::string& host,
                                                    int descriptor, Accept accept,
                                                    std::shared_ptr<TlsContext> tls,
                                                    bool allow_plaintext);
  ~TcpListener();
  TcpListener(TcpListener&&) = delete;

  int descriptor() const;
  std::uint16_t port() const;
  const std::string& address() const;  // "127.0.0.1:2380"

  struct State;
  explicit TcpListener(std::shared_ptr<State> state) : state_(std::move(state)) {}

 private:
  std::shared_ptr<State> state_;
};

}  // namespace capstan::net
