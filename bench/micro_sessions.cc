// The client protocols without sockets and engines: bytes to requests, and replies to bytes. An
// iteration is one batch on each of 16 connections, with 16-byte keys and 256-byte values.
#include <benchmark/benchmark.h>
#include <nghttp2/nghttp2.h>

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "datatypes/data_command.h"
#include "net/client/grpc_client_messages.h"
#include "net/grpc/grpc_server.h"
#include "net/resp/resp_server.h"
#include "net/resp/resp_text.h"
#include "tests/support/fake_handler.h"

namespace capstan::net {
namespace {

constexpr std::size_t kConnections = 16, kCalls = 64, kPipeline = 32;
constexpr std::size_t kRoom = std::size_t{256} << 10;

std::string a_key() { return std::string(16, 'k'); }
std::string a_value() { return std::string(256, 'v'); }

// Answers all requests of an iteration together, as after a Raft round or a WAL sync.
struct Server {
  template <class Make>
  explicit Server(Make make) {
    handler.execute = [this](Request&& request, Answer answer) {
      waiting.emplace_back(traits_of(request.body).metric, std::move(answer));
    };
    for (auto& session : sessions) session = make(context, [] {});
  }

  void serve(const std::string& input, std::size_t requests) {
    const std::uint64_t before = handler.handled;
    for (const auto& session : sessions) session->receive(input);
    while (!waiting.empty()) {  // the memory budget admits a new connection's writes gradually
      for (auto& [op, answer] : waiting) answer(reply_to(op));
      waiting.clear();
      context.budget.settle();
      for (const auto& session : sessions) {
        std::string out;
        session->produce(out, kRoom);
      }
    }
    CAPSTAN_ASSERT(handler.handled - before == kConnections * requests);
    CAPSTAN_ASSERT(context.counts.waiting_out_bytes == 0);
  }

  Reply reply_to(traits::Metric op) const {
    Reply reply;
    reply.header = {{0xcdf818194e3a8c32}, {0x8e9e05c52164694d}, {100'000}, {2}};
    reply.epoch = {1};
    reply.write_id = {{NodeId{1}, 1}, {handler.handled}};
    if (op == traits::kGet) {
      reply.body.emplace<RangeResult>().kvs.push_back(row);
    } else if (op == traits::kPut) {
      reply.body.emplace<PutResult>();
    } else {
      reply.body.emplace<TxnResult>().responses.emplace_back().result = DataResult{std::int64_t{1}};
    }
    return reply;
  }

  const KeyValue row{a_key(), a_value(), {50'000}, {90'000}, 3};
  test::FakeHandler handler;
  DoorOptions options;
  DoorContext context{handler, handler, options, {}};
  std::array<std::shared_ptr<Session>, kConnections> sessions;
  std::vector<std::pair<traits::Metric, Answer>> waiting;
};

void append_big_endian(std::string& out, std::size_t value, int bytes) {
  while (bytes-- > 0) out += static_cast<char>(value >> (8 * bytes));
}

void append_frame(std::string& out, int type, int flags, std::size_t stream, ByteView payload) {
  append_big_endian(out, payload.size(), 3);
  out += static_cast<char>(type);
  out += static_cast<char>(flags);
  append_big_endian(out, stream, 4);
  out += payload;
}

// The compressed headers of the first call of a connection, and those of all later calls.
std::array<std::string, 2> header_blocks(const std::string& path) {
  std::vector<std::pair<std::string, std::string>> texts{{":method", "POST"},
                                                         {":scheme", "http"},
                                                         {":path", path},
                                                         {":authority", "127.0.0.1:2379"},
                                                         {"content-type", "application/grpc"},
                                                         {"te", "trailers"},
                                                         {"grpc-timeout", "5S"}};
  std::vector<nghttp2_nv> fields;
  fields.reserve(texts.size());
  for (auto& [name, value] : texts) {
    fields.push_back({reinterpret_cast<std::uint8_t*>(name.data()),
                      reinterpret_cast<std::uint8_t*>(value.data()), name.size(), value.size(), 0});
  }
  nghttp2_hd_deflater* deflater = nullptr;
  CAPSTAN_ASSERT(nghttp2_hd_deflate_new(&deflater, 4096) == 0);
  std::array<std::string, 2> blocks;
  for (std::string& block : blocks) {
    block.resize(1024);
    const ssize_t bytes =
        nghttp2_hd_deflate_hd(deflater, reinterpret_cast<std::uint8_t*>(block.data()), block.size(),
                              fields.data(), fields.size());
    CAPSTAN_ASSERT(bytes > 0);
    block.resize(static_cast<std::size_t>(bytes));
  }
  nghttp2_hd_deflate_del(deflater);
  return blocks;
}

void grpc_session(benchmark::State& state, const std::string& path, const auto& request) {
  Server server(make_grpc_session);
  std::string message, window, input = NGHTTP2_CLIENT_MAGIC;
  encode_etcd_request(request, message);
  const auto blocks = header_blocks(path);
  append_frame(input, NGHTTP2_SETTINGS, 0, 0, "");
  append_big_endian(window, kCalls * 400, 4);  // more than the replies of one iteration
  std::size_t stream = 1;
  for (auto _ : state) {
    append_frame(input, NGHTTP2_WINDOW_UPDATE, 0, 0, window);
    for (std::size_t i = 0; i < kCalls; ++i, stream += 2) {
      append_frame(input, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, stream,
                   blocks[stream == 1 ? 0 : 1]);
      append_frame(input, NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, stream, message);
    }
    server.serve(input, kCalls);
    input.clear();
  }
  state.SetItemsProcessed(state.iterations() * static_cast<std::int64_t>(kConnections * kCalls));
}
// The number of iterations is fixed, because the flow-control window grows with each.
BENCHMARK_CAPTURE(grpc_session, get, "/etcdserverpb.KV/Range", RangeRequest{.range = {a_key(), ""}})
    ->Iterations(100);
BENCHMARK_CAPTURE(grpc_session, put, "/etcdserverpb.KV/Put", PutRequest{a_key(), a_value()})
    ->Iterations(100);

void resp_session(benchmark::State& state, const std::vector<std::string>& command) {
  Server server(make_resp_session);
  std::string input;
  RespWriter out(input, 2);
  for (std::size_t i = 0; i < kPipeline; ++i) {
    out.array(command.size());
    for (const std::string& arg : command) out.bulk(arg);
  }
  for (auto _ : state) server.serve(input, kPipeline);
  state.SetItemsProcessed(state.iterations() * static_cast<std::int64_t>(kConnections * kPipeline));
}
BENCHMARK_CAPTURE(resp_session, get, {"GET", a_key()});
BENCHMARK_CAPTURE(resp_session, set, {"SET", a_key(), a_value()});
BENCHMARK_CAPTURE(resp_session, incr, {"INCR", a_key()});
BENCHMARK_CAPTURE(resp_session, hset, {"HSET", a_key(), a_key(), a_value()});

void data_command_lookup(benchmark::State& state) {
  for (auto _ : state) {
    for (const std::string_view name : {"incr", "hset", "zadd", "lpush"}) {
      benchmark::DoNotOptimize(find_data_command(name));
    }
  }
  state.SetItemsProcessed(state.iterations() * 4);
}
BENCHMARK(data_command_lookup);

}  // namespace
}  // namespace capstan::net
