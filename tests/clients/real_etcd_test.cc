// Our own gRPC client against a real etcd: what the load generator rests on when both stores are
// measured alike. Skipped, with the reason, where etcd is not installed.
#include <doctest/doctest.h>

#include <memory>
#include <optional>

#include "lab/run/child_process.h"
#include "net/client/grpc_client.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "tests/support/free_ports.h"
#include "tests/support/loop_until.h"
#include "tests/support/shell.h"
#include "tests/support/temp_dir.h"

namespace capstan::net {

using test::run_until;

TEST_CASE("clients: our client puts, gets, deletes and understands errors of a real etcd") {
  const std::string program = test::etcd_program();
  if (!test::installed(program.c_str())) return;
  Loop loop;
  const test::TempDir directory;
  const std::uint16_t port = test::free_ports(1, 2)[0];
  const std::string url = "http://127.0.0.1:" + std::to_string(port);
  const std::string peer = "http://127.0.0.1:" + std::to_string(port + 1);
  const auto etcd = lab::ChildProcess::start(
      {program, "--data-dir", directory.path(), "--listen-client-urls", url,
       "--advertise-client-urls", url, "--listen-peer-urls=" + peer,
       "--initial-advertise-peer-urls=" + peer, "--initial-cluster=default=" + peer},
      "/dev/null");
  REQUIRE(etcd);

  // Connects again until it listens and has elected itself.
  std::unique_ptr<GrpcClient> client;
  bool up = false;
  PutRequest put;
  put.key = "k";
  put.value = "v";
  std::optional<GrpcReply> got;
  Timer retry(loop);
  retry.every(50 * kMillisecond, [&] {
    if (client && client->state() != GrpcClient::State::kClosed) return;
    client = GrpcClient::connect(loop, "127.0.0.1", port);
    client->put(put, {.deadline = 10 * kSecond, .request_id = ""}, [&](GrpcReply reply) {
      got = std::move(reply);
      up = got->outcome == Outcome::kOk;
      if (!up) client->close();
    });
  });
  REQUIRE(run_until(loop, [&] { return up; }));
  retry.cancel();
  CHECK(got->revision == 2);
  CHECK(got->member_id != 0);
  CHECK(got->write_id.empty());

  const auto call = [&](auto method, const auto& request) {
    got.reset();
    ((*client).*method)(request, {}, [&](GrpcReply reply) { got = std::move(reply); });
    REQUIRE(run_until(loop, [&] { return got.has_value(); }));
  };
  RangeRequest range;
  range.range.key = "k";
  call(&GrpcClient::range, range);
  REQUIRE(got->kvs.size() == 1);
  CHECK(got->kvs[0].value == "v");

  range.revision = 99;
  call(&GrpcClient::range, range);
  CHECK(got->outcome == Outcome::kFailed);
  CHECK(got->reason == Reason::kFutureRevision);

  PutRequest nameless;
  call(&GrpcClient::put, nameless);
  CHECK(got->outcome == Outcome::kFailed);
  CHECK(got->reason == Reason::kKeyMissing);

  PutRequest large = put;
  large.value.assign(1'600'000, 'x');
  call(&GrpcClient::put, large);
  CHECK(got->outcome == Outcome::kFailed);
  CHECK(got->reason == Reason::kTooLarge);

  DeleteRangeRequest erase;
  erase.range.key = "k";
  call(&GrpcClient::delete_range, erase);
  CHECK(got->count == 1);

  int many = 0;
  for (int i = 0; i < 500; ++i) {
    put.key = "k" + std::to_string(i);
    client->put(put, {.deadline = 10 * kSecond, .request_id = ""},
                [&](GrpcReply reply) { many += reply.outcome == Outcome::kOk; });
  }
  REQUIRE(run_until(loop, [&] { return client->in_flight() == 0; }));
  CHECK(many == 500);
}

}  // namespace capstan::net
