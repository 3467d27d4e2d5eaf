#include "lab/program/node_history.h"

#include <simdjson.h>

#include <fstream>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "lab/run/user_input.h"
#include "net/service/json_text.h"
#include "net/service/reasons.h"

namespace capstan::lab {
namespace {

bool has_field(simdjson::dom::element object, const char* name) {
  return object[name].error() == simdjson::SUCCESS;
}

std::string_view optional_text(simdjson::dom::element object, const char* name) {
  return has_field(object, name) ? object[name].get_string().value() : "";
}

// A malformed line throws simdjson_error.
class NodeHistoryReader {
 public:
  NodeHistoryReader(Micros origin, Micros end, std::optional<std::uint32_t> killed)
      : origin_(origin), end_(end), killed_(killed) {}

  void read(const std::string& text, std::uint32_t node, bool is_first) {
    if (text.empty()) return;  // it precedes the header of a restart
    auto parsed = parser_.parse(text);
    if (parsed.error() != simdjson::SUCCESS && node == killed_) {
      history_.is_complete = false;  // the crash tore the line
      return;
    }
    const simdjson::dom::element line = parsed.value();
    if (has_field(line, "at")) return read_request(line, node);
    if (has_field(line, "left_out") || (is_first && has_field(line, "goes_on")))
      history_.is_complete = false;
  }

  RecordedHistory finish() {
    for (Operation& op : history_.entries) {
      if (!op.wrote.empty() && std::get<2>(writers_.at(op.wrote)) != op.client) op.wrote.clear();
    }
    return std::move(history_);
  }

 private:
  void read_request(simdjson::dom::element line, std::uint32_t node) {
    constexpr std::string_view kOutcomes[] = {"ok", "ok-local", "failed", "unknown"};
    const Micros at = line["at"].get_int64();
    if (at < origin_ || at > end_) return;
    Operation request{.client = requests_++, .node = node, .start = at - origin_};
    request.end = request.start + line["took"].get_int64().value();
    if (!take_word(kOutcomes, optional_text(line, "outcome"), request.outcome))
      throw simdjson::simdjson_error(simdjson::STRING_ERROR);
    if (!request.acknowledged())
      request.reason = net::reason_of_word(optional_text(line, "reason"));
    request.seen = optional_text(line, "seen");
    const std::string wrote(optional_text(line, "wrote"));
    const Claim claim{has_field(line, "idle"), request.end, request.client};
    Claim& best = writers_.try_emplace(wrote, claim).first->second;
    best = std::min(best, claim);
    for (const simdjson::dom::array uses = line["keys"]; const simdjson::dom::element use : uses) {
      const auto key = net::base64_decoded(optional_text(use, "key"));
      const auto end = net::base64_decoded(optional_text(use, "end"));
      if (!key || !end) throw simdjson::simdjson_error(simdjson::STRING_ERROR);
      Operation& op = history_.entries.emplace_back(request);
      op.kind = has_field(use, "writes") ? OpKind::kUpdate : OpKind::kQuery;
      op.key = *key;
      op.value = *end;
      if (op.is_write()) op.wrote = wrote;
      history_.commands.emplace_back(optional_text(use, "command"));
    }
  }

  // Whether the reply suggests no change, its time, and the request. The least claim wins.
  using Claim = std::tuple<bool, Micros, std::uint32_t>;

  const Micros origin_, end_;
  const std::optional<std::uint32_t> killed_;
  simdjson::dom::parser parser_;
  RecordedHistory history_;
  std::unordered_map<std::string, Claim> writers_;  // by position
  std::uint32_t requests_ = 0;
};

}  // namespace

Result<RecordedHistory> read_node_histories(const std::vector<std::string>& data_directories,
                                            Micros origin, Micros end,
                                            std::optional<std::uint32_t> killed) {
  NodeHistoryReader reader(origin, end, killed);
  for (std::uint32_t node = 0; node < data_directories.size(); ++node) {
    const std::string path = data_directories[node] + "/history.jsonl";
    std::size_t lines = 0;
    try {
      for (const char* suffix : {".before", ""}) {
        std::ifstream file(path + suffix);
        for (std::string line; std::getline(file, line);) reader.read(line, node, lines++ == 0);
      }
    } catch (const simdjson::simdjson_error& error) {
      return fail(ErrorCode::kMalformed, path + ':' + std::to_string(lines) + ": " + error.what());
    }
    if (lines == 0) return fail(ErrorCode::kIo, path + " is empty or cannot be read");
  }
  return reader.finish();
}

}  // namespace capstan::lab
