#include "net/peer/address_probe.h"

#include <random>
#include <utility>

#include "net/io/tls_refusal.h"
#include "net/peer/frame.h"

namespace capstan::net {

AddressProbe::AddressProbe(Loop& loop, const ListenAddress& at, std::shared_ptr<TlsContext> tls,
                           Done done)
    : request_line_("GET /version?probe=" + std::to_string(std::random_device()()) + " HTTP/1.1"),
      done_(std::move(done)),
      timeout_(loop),
      stream_(TcpStream::connect(loop, at.host, at.port, *this, std::move(tls))) {
  stream_->write(request_line_ + "\r\nHost: capstan\r\n\r\n");
  timeout_.start(2 * kSecond, [this] { on_close(CloseReason::kCannotConnect, ""); });
}

bool AddressProbe::recognises(ByteView first) {
  if (!first.starts_with(request_line_)) return false;
  finish(OwnAddress::Leads::kHere);
  return true;
}

// A proxy without a backend may answer with an error of its own.
void AddressProbe::on_bytes(ByteView bytes) {
  if (bytes.starts_with("HTTP/1.1 200 ") || may_be_frame(bytes) || bytes.contains(kTlsPortText)) {
    return finish(OwnAddress::Leads::kOtherNode);
  }
  finish(OwnAddress::Leads::kNowhere, "another service answers there");
}

void AddressProbe::on_close(CloseReason why, const std::string& text) {
  if (why == CloseReason::kNoTls || why == CloseReason::kPlaintext) {
    return finish(OwnAddress::Leads::kTlsFailure, text);
  }
  finish(OwnAddress::Leads::kNowhere, DialError::at(stream_->dial_stage(), text).text);
}

void AddressProbe::finish(OwnAddress::Leads leads, std::string error) {
  timeout_.cancel();
  const bool completed_tls =
      stream_ && stream_->encrypted() && stream_->dial_stage() == DialStage::kConnected;
  stream_.reset();
  if (done_) std::exchange(done_, nullptr)({leads, std::move(error), completed_tls});
}

}  // namespace capstan::net
