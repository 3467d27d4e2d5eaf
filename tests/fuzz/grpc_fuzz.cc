// What a stranger can send to the gRPC side of the front door: HTTP/2, HPACK, gRPC framing and
// protobuf.
//
// Random bytes are no HTTP/2, so the input is a script: frames of any kind, whole calls of a known
// method around a message of the fuzzer's choice or an edited valid one, and raw bytes between.
#include <cstdint>
#include <string>

#include "core/util/coding.h"
#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/grpc_service_messages.h"
#include "tests/fuzz/door_talk.h"
#include "tests/fuzz/reached.h"
#include "tests/net/grpc/h2_script.h"

namespace {

using namespace capstan;
using namespace capstan::test;

constexpr std::string_view kWatchPath = "/etcdserverpb.Watch/Watch";

struct Call {
  net::GrpcMethod method;
  std::string message;
};

const Call& call_of(std::uint8_t number) {
  using enum net::GrpcMethod;
  static const std::string put = pb_bytes(1, "key") + pb_bytes(2, "value") + pb_number(4, 1);
  static const std::string compare =
      pb_number(1, 0) + pb_number(2, 3) + pb_bytes(3, "key") + pb_bytes(7, "value");
  static const std::string leader =
      pb_bytes(1, "l") + pb_bytes(2, "l/8") + pb_number(3, 2) + pb_number(4, 8);
  static const Call calls[] = {
      {kPut, put},
      {kRange,
       pb_bytes(1, "a") + pb_bytes(2, "b") + pb_number(3, 7) + pb_number(5, 2) + pb_number(6, 4)},
      {kTxn, pb_bytes(1, compare) + pb_bytes(2, pb_bytes(2, put)) +
                 pb_bytes(3, pb_bytes(4, pb_bytes(2, pb_bytes(3, pb_bytes(1, "key")))))},
      {kDeleteRange, pb_bytes(1, "a") + pb_bytes(2, "b")},
      {kCompact, pb_number(1, 7) + pb_number(2, 1)},
      {kLeaseGrant, pb_number(1, 60) + pb_number(2, 7)},
      {kLeaseRevoke, pb_number(1, 7)},
      {kLeaseKeepAlive, pb_number(1, 7)},
      {kLeaseTimeToLive, pb_number(1, 7) + pb_number(2, 1)},
      {kLeaseLeases, ""},
      {kMoveLeader, pb_number(1, 7)},
      {kAlarm, pb_number(1, 1) + pb_number(2, 7) + pb_number(3, 1)},
      {kDefragment, ""},
      {kHashKv, pb_number(1, 7)},
      {kStatus, ""},
      {kMemberAdd, pb_bytes(1, "http://127.0.0.1:2380") + pb_number(2, 1)},
      {kMemberRemove, pb_number(1, 7)},
      {kMemberUpdate, pb_number(1, 7) + pb_bytes(2, "http://127.0.0.1:2380")},
      {kMemberPromote, pb_number(1, 7)},
      {kMemberList, pb_number(1, 1)},
      {kAuthenticate, pb_bytes(1, "u") + pb_bytes(2, "p")},
      {kUserAdd, pb_bytes(1, "u") + pb_bytes(2, "p") + pb_bytes(3, pb_number(1, 1))},
      {kUserChangePassword, pb_bytes(1, "u") + pb_bytes(3, "JDJhJDEwJA==")},
      {kRangeStream, pb_bytes(1, "a") + pb_bytes(2, "z")},
      {kDowngrade, pb_number(1, 1) + pb_bytes(2, "3.5")},
      {kRoleGrantPermission,
       pb_bytes(1, "r") + pb_bytes(2, pb_number(1, 2) + pb_bytes(2, "k") + pb_bytes(3, "l"))},
      {kRoleGet, pb_bytes(1, "r")},
      {kLock, pb_bytes(1, "l") + pb_number(2, 7)},
      {kLock, pb_bytes(1, "l")},
      {kUnlock, pb_bytes(1, "l/7")},
      {kCampaign, pb_bytes(1, "l") + pb_number(2, 8) + pb_bytes(3, "v")},
      {kProclaim, pb_bytes(1, leader) + pb_bytes(2, "w")},
      {kLeader, pb_bytes(1, "l")},
      {kObserve, pb_bytes(1, "l")},
      {kResign, pb_bytes(1, leader)},
  };
  return calls[number % std::size(calls)];
}

Reached messages("protobuf"), watches("watch messages");

// The message alone, without HTTP/2 around it.
void decode(const Call& call, ByteView message) {
  messages.saw(net::is_service_call(call.method)
                   ? net::decode_service_request(call.method, message).has_value()
                   : net::decode_etcd_request(call.method, message).has_value());
}

std::string edited(std::string message, Reader& script) {
  for (unsigned edits = script.u8() % 8; edits > 0 && !message.empty(); --edits) {
    message[script.u8() % message.size()] = static_cast<char>(script.u8());
  }
  return message;
}

// A message of a client that watches.
std::string watch_message(Reader& script) {
  static const std::string create = pb_bytes(
      1, pb_bytes(1, "a") + pb_bytes(2, "b") + pb_number(3, 2) + pb_number(5, 1) + pb_number(8, 1));
  const std::uint8_t kind = script.u8();
  std::string message = kind % 4 == 0   ? std::string(script.raw(script.u8()))
                        : kind % 4 == 1 ? pb_bytes(2, pb_number(1, kind))
                        : kind % 4 == 2 ? pb_bytes(3, "")
                                        : edited(create, script);
  watches.saw(net::decode_watch_asked(message).has_value());
  return message;
}

// The stream that a script describes.
std::string stream_of(Reader& script) {
  std::string out(kPreface);
  out += h2_frame(kSettings, 0, 0, "");
  std::uint32_t stream = 1;
  while (!script.done() && script.ok() && out.size() < 256 * 1024) {
    const std::uint8_t step = script.u8();
    switch (step % 5) {
      case 0:
        out += script.raw(script.u8());
        break;
      case 1: {
        const std::uint8_t type = script.u8() % 11, flags = script.u8(), on = script.u8();
        out += h2_frame(type, flags, on, script.raw(script.u8()));
        break;
      }
      case 2: {  // a call that goes on: later DATA frames of the script may be its
        out += h2_open(stream, kWatchPath);
        for (unsigned more = step / 5 % 4 + 1; more > 0; --more) {
          out += h2_frame(kData, 0, stream, grpc_message(watch_message(script)));
        }
        stream += 2;
        break;
      }
      default: {
        const Call& call = call_of(step / 5);
        const std::string message =
            step % 5 == 3 ? std::string(script.raw(script.u8())) : edited(call.message, script);
        decode(call, message);
        out += h2_call(stream, net::grpc_path_of(call.method), message);
        stream += 2;
      }
    }
  }
  return out;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  Reader script(ByteView(reinterpret_cast<const char*>(data) + 1, size - 1));
  const std::size_t piece = std::size_t{data[0]} * 8 + 1;
  test::talk(net::make_grpc_session, stream_of(script), piece, (data[0] & 1) != 0);
  return 0;
}
