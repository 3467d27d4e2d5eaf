// One connection of a client, from its first byte to its end, before a handler that is a map.
// With CAPSTAN_FUZZ_ENGINES, a real CP or AP engine executes the requests instead.
#pragma once

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "net/service/session.h"
#include "tests/fuzz/engine_backend.h"
#include "tests/support/echo_watch.h"
#include "tests/support/fake_handler.h"

namespace capstan::test {

// Hands `stream` to the session that `make` makes, in pieces; `defer`: requests are answered after
// the last. Memory stays bounded meanwhile, and nothing is owed or kept when the session is gone.
template <class Make>
void talk(Make make, ByteView stream, std::size_t piece, bool defer) {
  FakeHandler handler;
  handler.keep_requests = false;
  handler.defer_answers = defer;
  handler.open_watch = [](WatchOptions options) {
    return std::make_unique<EchoWatch>(std::move(options));
  };
  const net::DoorOptions options;
  net::DoorContext context{handler, handler, options, {}, 1};
  static const bool real_engines = std::getenv("CAPSTAN_FUZZ_ENGINES") != nullptr;
  std::optional<EngineBackend> engine;  // started by the first request
  if (real_engines) {
    handler.mode = defer ? Mode::kCp : Mode::kAp;
    handler.execute = [&](Request&& request, Answer answer) {
      if (!engine) engine.emplace(handler.mode);
      engine->submit(std::move(request), std::move(answer));
    };
  }
  auto session = make(context, [] {});
  while (!stream.empty() && !session->finished()) {
    session->receive(stream.substr(0, piece));
    stream.remove_prefix(std::min(piece, stream.size()));
    std::string out;
    session->produce(out, 64 * 1024);
    CAPSTAN_ASSERT(out.size() <= 128 * 1024);
  }
  handler.answer_waiting();
  std::string out;
  session->produce(out, 64 * 1024);
  for (int round = 0; round < 100 && engine && engine->run(); ++round) {
    out.clear();
    session->produce(out, 64 * 1024);
  }
  session.reset();
  engine.reset();
  CAPSTAN_ASSERT(context.counts.buffered_bytes == 0);
  CAPSTAN_ASSERT(context.counts.waiting_out_bytes == 0);
}

}  // namespace capstan::test
