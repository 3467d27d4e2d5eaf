// A long reply takes several iterations, and has the bytes of one that is encoded in one step.
#include "net/service/reply_jobs.h"

#include <doctest/doctest.h>

#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "net/grpc/grpc_messages.h"
#include "net/http/json_api.h"
#include "tests/net/grpc/h2_script.h"
#include "tests/net/http/http_script.h"
#include "tests/net/resp/resp_script.h"

namespace capstan::net {
namespace {

struct ReplyShape {
  std::size_t rows, value_bytes;

  // An iteration may encode 4,096 rows or 512 KiB.
  std::size_t iterations_min() const { return rows / 4096 + (rows * value_bytes >> 19); }
  std::string value(std::size_t row) const {
    return std::to_string(row) + std::string(value_bytes, "v\"\xff"[row % 3]);
  }
  Reply range() const {
    RangeResult result;
    for (std::size_t i = 0; i < rows; ++i) result.kvs.push_back({"k", value(i), {i}, {i}, 1, 0});
    result.more = true;
    return succeeded(std::move(result));
  }
  Reply list() const {
    std::vector<DataResult> values(rows);
    for (std::size_t i = 0; i < rows; ++i) values[i].value = value(i);
    TxnResult txn{true, {}};
    txn.responses.emplace_back().result.emplace<DataResult>().value = std::move(values);
    return succeeded(std::move(txn));
  }
};
constexpr ReplyShape kManyRows{20'000, 3}, kLargeValues{30, 100'000};

class DeferredTasks {
 public:
  explicit DeferredTasks(DoorContext& context) {
    context.later = [this](auto task) { tasks_.push_back(std::move(task)); };
  }
  // Returns the number of iterations.
  std::size_t run(std::size_t most = SIZE_MAX) {
    std::size_t count = 0;
    for (; !tasks_.empty() && count < most; ++count) {
      REQUIRE(tasks_.size() == 1);
      std::exchange(tasks_, {}).front()();
    }
    return count;
  }

 private:
  std::deque<std::move_only_function<void()>> tasks_;
};

}  // namespace

TEST_CASE("reply jobs: long Redis replies keep their places in a pipeline") {
  for (const ReplyShape shape : {kManyRows, kLargeValues}) {
    RespScript client;
    DeferredTasks loop(client.context);
    std::string list = '*' + std::to_string(shape.rows) + "\r\n";
    for (std::size_t i = 0; i < shape.rows; ++i) {
      list += '$' + std::to_string(shape.value(i).size()) + "\r\n" + shape.value(i) + "\r\n";
    }
    client.handler.defer_answers = true;
    client.handler.forced = shape.list();
    client.say("hvals a\r\nunknown\r\nhvals b");
    client.handler.answer_waiting();
    CHECK(client.hear().empty());
    CHECK(loop.run() >= 2 * shape.iterations_min());
    const std::string replies = client.hear();
    CHECK((replies == list + client.say("unknown") + list));

    CHECK(client.say("multi\r\nhvals a\r\nexec") == "+OK\r\n+QUEUED\r\n");
    client.handler.answer_waiting();
    CHECK(loop.run() >= shape.iterations_min());
    CHECK((client.hear() == "*1\r\n" + list));

    // ECHO is answered by the connection, as PUBLISH is.
    client.say("multi\r\nhvals a\r\necho x");
    std::get<TxnResult>(client.handler.forced->body).responses.emplace_back().result =
        TxnResult{true, {}};
    client.say("exec");
    client.handler.answer_waiting();
    CHECK(loop.run() >= shape.iterations_min());
    CHECK((client.hear() == "*2\r\n" + list + "$1\r\nx\r\n"));
    CHECK(client.context.budget.usage().total() == 0);
  }
}

TEST_CASE("reply jobs: a long JSON reply is encoded in slices") {
  for (const ReplyShape shape : {kManyRows, kLargeValues}) {
    test::HttpScript client;
    DeferredTasks loop(client.context);
    Reply reply = shape.range();
    client.handler.execute = [&](Request&&, Answer answer) { answer(shape.range()); };
    CHECK(client.post("/api/v1/kv", R"({"op":"get","key":"k"})").empty());
    CHECK(loop.run() >= shape.iterations_min());
    CHECK((test::body_in(client.hear()) == encode_api_reply(reply, client.handler)));

    CHECK(client.post("/v3/kv/range", R"({"key":"aw=="})").empty());
    CHECK(client.get("/version").empty());
    CHECK(loop.run() >= shape.iterations_min());
    const std::string both = test::body_in(client.hear());
    CHECK((both == encode_etcd_json(GrpcMethod::kRange, reply) + client.get("/version")));
    CHECK(client.context.budget.usage().total() == 0);
  }
}

TEST_CASE("reply jobs: a long gRPC reply is encoded in slices, and can be cancelled") {
  using test::h2_call, test::h2_frame, test::h2_number;
  for (const ReplyShape shape : {kManyRows, kLargeValues}) {
    test::GreetedScript client;
    DeferredTasks loop(client.context);
    client.handler.execute = [&](Request&&, Answer answer) { answer(shape.range()); };
    client.say(h2_call(1, "/etcdserverpb.KV/Range", test::pb_bytes(1, "k")));
    REQUIRE(loop.run(2) == 2);
    client.say(h2_frame(test::kResetStream, 0, 1, h2_number(8)));
    loop.run();
    client.say(h2_call(3, "/etcdserverpb.KV/Range", test::pb_bytes(1, "k")) +
               h2_frame(test::kWindowUpdate, 0, 0, h2_number(1 << 30)) +
               h2_frame(test::kWindowUpdate, 0, 3, h2_number(1 << 30)));
    CHECK(loop.run() >= shape.iterations_min());
    Reply reply = shape.range();
    std::string expected;
    REQUIRE(encode_etcd_reply(GrpcMethod::kRange, reply, expected));
    const auto frames = client.hear();
    CHECK((test::data_of(frames, 3) == expected));
    CHECK(test::status_of(frames, 3) == "0");
    CHECK(client.context.budget.usage()[MemoryUse::kOutput] == 0);
  }
}

TEST_CASE("reply jobs: a queued reply holds back further reads, and may outlive its connection") {
  RespScript client;
  DeferredTasks loop(client.context);
  client.handler.forced = kLargeValues.list();
  client.session->account().set_output_window(1 << 20);
  client.say("hvals a");
  REQUIRE(loop.run(2) == 2);
  CHECK(client.session->account().admit_reply() == ReplyGate::State::kWait);
  client.session.reset();
  SUBCASE("the job ends") { CHECK(loop.run() > 0); }
  SUBCASE("the listener closes first") {}
  CHECK(client.context.budget.usage().total() == 0);
}

}  // namespace capstan::net
