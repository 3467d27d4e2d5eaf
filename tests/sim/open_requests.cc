#include "tests/sim/open_requests.h"

#include <utility>
#include <variant>

#include "core/util/overloaded.h"
#include "datatypes/element.h"

namespace capstan::sim {
namespace {

void add_words(const DataResult& result, std::vector<std::string>& words) {
  const Overloaded add{[](std::monostate) {},
                       [&](std::int64_t number) { words.push_back(std::to_string(number)); },
                       [&](double score) { words.push_back(score_text(score)); },
                       [&](const std::string& text) { words.push_back(text); },
                       [&](const DataWord& word) { words.push_back(word.text); },
                       [&](const DataError& error) { words.push_back('-' + error.text); },
                       [&](const std::vector<DataResult>& parts) {
                         for (const DataResult& part : parts) add_words(part, words);
                       }};
  std::visit(add, result.value);
}

}  // namespace

std::vector<std::string> words_of(const ResponseOp& response) {
  std::vector<std::string> words;
  if (const auto* data = std::get_if<DataResult>(&response.result)) add_words(*data, words);
  if (const auto* range = std::get_if<RangeResult>(&response.result)) {
    for (const KeyValue& kv : range->kvs) words.push_back(kv.value);
  }
  if (const auto* removal = std::get_if<DeleteRangeResult>(&response.result)) {
    words.push_back(std::to_string(removal->deleted));
  }
  return words;
}

void OpenRequests::submit(int node, Request request, Done done) {
  ++open_;
  const auto shared = std::make_shared<Done>(std::move(done));
  SimNode& target = cluster_.node(node);
  if (!target.running()) return finish(shared, refused(Reason::kUnreachable, "the node is down"));
  request.timeout = kTimeout;
  target.submit(std::move(request),
                [this, shared](Reply reply) { finish(shared, std::move(reply)); });
  watch_process(node, target.life(), shared);
}

void OpenRequests::watch_process(int node, std::uint64_t life, const std::shared_ptr<Done>& done) {
  cluster_.world.after(50 * kMillisecond, [this, node, life, done] {
    if (!*done) return;
    if (cluster_.node(node).life() == life) return watch_process(node, life, done);
    Reply lost = refused(Reason::kTimeout, "the process has ended");
    lost.outcome = Outcome::kUnknown;
    finish(done, std::move(lost));
  });
}

void OpenRequests::finish(const std::shared_ptr<Done>& done, Reply reply) {
  if (!*done) return;
  cluster_.world.after(0, [this, end = std::exchange(*done, nullptr), reply = std::move(reply)] {
    --open_;
    end(reply);
  });
}

std::optional<TxnResult> OpenRequests::insist(int node, const TxnRequest& txn) {
  std::string problem;
  for (int attempt = 0; attempt < 20 && !cluster_.world.failed(); ++attempt) {
    std::optional<Reply> reply = cluster_.ask(node, txn, kSecond);
    if (reply && is_acknowledged(*reply)) return std::get<TxnResult>(std::move(reply->body));
    problem = reply ? reply->detail : "no reply";
    cluster_.wait(500 * kMillisecond);
  }
  cluster_.world.fail("answers", cluster_.node(node).name() + " after the heal: " + problem);
  return std::nullopt;
}

}  // namespace capstan::sim
