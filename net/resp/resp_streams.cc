#include "net/resp/resp_streams.h"

#include <algorithm>
#include <array>
#include <utility>
#include <variant>

#include "core/util/ascii.h"
#include "datatypes/data_command.h"
#include "net/io/uv_loop.h"

namespace capstan::net {
namespace {
namespace streams {

// See datatypes/stream/stream.h for maps and null arrays.
void write_value(RespWriter& out, const DataResult& result) {
  if (const auto* word = std::get_if<DataWord>(&result.value)) {
    return word->text.empty() ? out.null_array() : out.bulk(word->text);
  }
  if (const auto* text = std::get_if<std::string>(&result.value)) return out.bulk(*text);
  const auto* items = std::get_if<std::vector<DataResult>>(&result.value);
  if (items == nullptr) return write_result(out, result, *find_data_command("xlen"));
  const bool is_map = !items->empty() && std::holds_alternative<DataWord>(items->front().value);
  is_map ? out.map(items->size() / 2) : out.array(items->size());
  for (const DataResult& item : *items) write_value(out, item);
}

Planned plan_nested(const RespArgs& args) {
  RespPlan plan = data_plan(ascii_lower(args[0]), args);
  plan.say = [](RespWriter& out, TxnResult& txn) {
    write_value(out, std::get<DataResult>(txn.responses.at(0).result));
  };
  return plan;
}

std::expected<Micros, std::string> parse_block(ByteView text) {
  constexpr std::int64_t kCenturyMs = std::int64_t{100} * 365 * 86'400'000;
  const auto ms = resp_number(text);
  if (!ms) return resp_error("ERR timeout is not an integer or out of range");
  if (*ms < 0) return resp_error("ERR timeout is negative");
  return std::min(*ms, kCenturyMs) * kMillisecond;
}

}  // namespace streams
}  // namespace

std::span<const RespCommand> stream_commands() {
  using enum RespCommand::Kind;
  static constexpr std::array kTable = std::to_array<RespCommand>({
      {"xinfo", -3, kRead, 2, 2, 1, plan_stream_report},
      {"xpending", -3, kRead, 1, 1, 1, plan_stream_report},
      {"xrange", -4, kRead, 1, 1, 1, streams::plan_nested},
      {"xread", -4, kRead, 0, 0, 0, plan_stream_read},
      {"xreadgroup", -7, kWrite, 0, 0, 0, plan_stream_read},
      {"xrevrange", -4, kRead, 1, 1, 1, streams::plan_nested},
  });
  return kTable;
}

std::string report_time(Micros unix_time) {
  return "now=" + std::to_string(unix_time / kMillisecond);
}

Planned plan_stream_report(const RespArgs& args) {
  const std::string now = report_time(Loop::clock().wall);
  RespArgs timed = args;
  timed.push_back(now);
  return streams::plan_nested(timed);
}

std::expected<PopCommand, std::string> parse_stream_read(const RespArgs& args) {
  const bool in_group = is_word(args[0], "xreadgroup");
  PopCommand read{{ascii_lower(args[0]), "0"}, {}, {}, false, PopCommand::Format::kStreams};
  read.waits = false;
  std::vector<std::string>& head = read.before_keys;
  bool acknowledges = true;
  std::size_t i = 1;
  for (; i + 1 < args.size() && !is_word(args[i], "streams"); ++i) {
    if (is_word(args[i], "block")) {
      const auto timeout = streams::parse_block(args[++i]);
      if (!timeout) return resp_error(timeout.error());
      read.timeout = *timeout;
      read.waits = true;
    } else if (is_word(args[i], "count")) {
      if (!resp_number(args[++i])) return not_a_number();
      head[1] = args[i];
    } else if (in_group && is_word(args[i], "group") && i + 2 < args.size()) {
      head.resize(2);
      head.emplace_back(args[++i]);
      head.emplace_back(args[++i]);
    } else if (in_group && is_word(args[i], "noack")) {
      acknowledges = false;
    } else {
      return resp_error("ERR syntax error");
    }
  }
  if (i + 1 >= args.size()) return resp_error("ERR syntax error");
  const auto rest = std::span(args).subspan(i + 1);
  if (rest.size() % 2 != 0) {
    return resp_error(
        "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be "
        "specified.");
  }
  if (in_group && head.size() == 2) return resp_error("ERR Missing GROUP option for XREADGROUP");
  if (in_group) head.emplace_back(acknowledges ? "" : "noack");
  const auto ids = rest.begin() + std::ssize(rest) / 2;
  read.keys.assign(rest.begin(), ids);
  read.after_keys.assign(ids, rest.end());
  return read;
}

Planned plan_stream_read(const RespArgs& args) {
  const auto read = parse_stream_read(args);
  if (!read) return resp_error(read.error());
  return RespPlan{read->request(), [](RespWriter& out, TxnResult& txn) {
                    write_stream_read(out, std::get<DataResult>(txn.responses.at(0).result));
                  }};
}

void write_stream_read(RespWriter& out, const DataResult& result) {
  if (const auto* error = std::get_if<DataError>(&result.value)) return out.error(error->text);
  const auto* found = std::get_if<std::vector<DataResult>>(&result.value);
  if (found == nullptr) return out.null_array();
  if (out.version() == 2) return streams::write_value(out, result);
  out.map(found->size());
  for (const DataResult& stream : *found) {
    for (const DataResult& part : std::get<std::vector<DataResult>>(stream.value)) {
      streams::write_value(out, part);
    }
  }
}

}  // namespace capstan::net
