// `incident.jsonl` holds one JSON object per line, with times in microseconds. It rotates to
// `incident.jsonl.before` at half of `--record-bytes`. A crash can tear the last line of a run.
//
//   {"v":2,"incident":"n1","mode":"cp","members":["n1","n2","n3"]}
//   {"at":1797916778378083,"took":20076,"op":"put","key":"k1","outcome":"ok"}
//   {"at":1797916792947478,"member":"n2","heard":false}
//   {"at":1797916799120331,"member":"n2","removed":true}
//   {"left_out":12}
//
// These lines are a header, a request, a reachability change, a membership change and a count of
// dropped lines. A header follows each start, and each rotation with `"goes_on":true`. `op` is
// `get`, `put`, `del`, `add` (increment), `expire` or `if` (conditional write). A transaction has
// one line per key.
//
// Version 2 adds `removed`, `expire` and these optional request fields: `range_end`, `reason`,
// `error` (a data command failed) and `command`. In `command`, element names are hashed and values
// are placeholders. Keys, scores, TTLs and the operands of bounded, max and min counters are kept.
#include "node/admin/incident_log.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <functional>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/util/trace.h"
#include "datatypes/data_command.h"
#include "engine/request_traits.h"
#include "node/admin/command_redaction.h"

namespace capstan::node {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kWaitingMax = 4 * 1024 * 1024;
constexpr auto kWriteInterval = std::chrono::milliseconds(200);

std::string line_of(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace) + '\n';
}

// JSON strings must be UTF-8. Percent-encoding keeps other keys distinct.
std::string recordable(const std::string& key) {
  const auto is_ascii = [](char c) { return static_cast<unsigned char>(c) < 0x80; };
  const auto dumped = [&](auto on_error) { return Json(key).dump(-1, ' ', false, on_error); };
  if (std::ranges::all_of(key, is_ascii) ||
      dumped(Json::error_handler_t::ignore) == dumped(Json::error_handler_t::replace)) {
    return key;
  }
  std::string out;
  for (const char c : key) {
    char escape[4];
    std::snprintf(escape, sizeof escape, "%%%02X", static_cast<unsigned char>(c));
    out += is_ascii(c) ? std::string_view(&c, 1) : std::string_view(escape);
  }
  return out;
}

void add_asked_command(const DataRequest& data, std::vector<IncidentLog::Asked>& out) {
  const DataCommand* command = command_of(data);
  if (command == nullptr) return;
  const std::string_view name = command->name;
  if (name == "redelivery.pop") {  // a replay has no connection that could acknowledge it
    DataRequest plain{{"lmpop", data.args[1], data.args[2]}};
    plain.args.insert(plain.args.end(), data.args.begin() + command->first_key, data.args.end());
    return add_asked_command(plain, out);
  }
  if (name.starts_with("redelivery.")) return;
  const std::size_t position = std::max<std::size_t>(command->added_key(), 1);
  const std::string key = position < data.args.size() ? data.args[position] : "";  // of a script
  if (command->kind == DataCommand::Kind::kReads || (name == "getex" && data.args.size() == 2)) {
    return out.push_back({"get", key});
  }
  if (name == "del" || name == "del.some") {
    return command->each_key(data.args, [&](const std::string& each) {
      out.push_back({"del", each, {data.args[0], each}});
    });
  }
  const bool adds = name.starts_with("incr") || name.starts_with("decr");
  const bool expires = name.starts_with("pexpire") || name == "persist" || name == "getex";
  out.push_back({adds ? "add" : expires ? "expire" : "put", key, redact_command(data.args)});
}

std::vector<IncidentLog::Asked> asked_in_txn(const TxnRequest& txn);

std::vector<IncidentLog::Asked> asked_in_op(const auto& op) {
  if (const auto* txn = std::get_if<TxnRequest>(&op)) return asked_in_txn(*txn);
  std::vector<IncidentLog::Asked> out;
  if (const auto* get = std::get_if<RangeRequest>(&op)) {
    out.push_back({"get", get->range.key});
  } else if (const auto* put = std::get_if<PutRequest>(&op)) {
    out.push_back({"put", put->key});
  } else if (const auto* erase = std::get_if<DeleteRangeRequest>(&op)) {
    out.push_back({.what = "del", .key = erase->range.key, .range_end = erase->range.end});
  }
  return out;
}

std::vector<IncidentLog::Asked> asked_in_txn(const TxnRequest& txn) {
  const bool conditional = !txn.compare.empty() && is_write(txn);
  std::vector<IncidentLog::Asked> out;
  for (std::size_t i = 0; i < txn.success.size(); ++i) {
    const auto& op = txn.success[i].op;
    std::vector<IncidentLog::Asked> inner = asked_in_op(op);
    if (const auto* data = std::get_if<DataRequest>(&op)) add_asked_command(*data, inner);
    for (IncidentLog::Asked& one : inner) {
      if (conditional && one.what == "get") continue;
      if (conditional) one.what = "if";
      one.position.insert(one.position.begin(), i);
      out.push_back(std::move(one));
    }
  }
  return out;
}

bool returned_data_error(const Reply& reply, const std::vector<std::size_t>& position) {
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  const DataResult* data = nullptr;
  for (const std::size_t index : position) {
    if (txn == nullptr || index >= txn->responses.size()) return false;
    data = std::get_if<DataResult>(&txn->responses[index].result);
    txn = std::get_if<TxnResult>(&txn->responses[index].result);
  }
  return data != nullptr && std::holds_alternative<DataError>(data->value);
}

}  // namespace

Result<std::unique_ptr<IncidentLog>> IncidentLog::open(Options options) {
  std::unique_ptr<IncidentLog> log(new IncidentLog(std::move(options)));
  if (Status begun = log->begin_file(false); !begun) return std::unexpected(begun.error());
  log->writer_ = std::jthread(std::bind_front(&IncidentLog::write_loop, log.get()));
  return log;
}

IncidentLog::~IncidentLog() {
  writer_ = {};  // stops the thread after its last write
  if (file_ != nullptr) std::fclose(file_);
}

// An earlier start may have left one: it goes on, with a head of its own. Its last line may be
// torn.
Status IncidentLog::begin_file(bool goes_on) {
  file_ = std::fopen(options_.path.c_str(), "ab");
  Json json{{"v", 2},
            {"incident", options_.node},
            {"mode", to_text(options_.mode)},
            {"members", options_.members}};
  if (goes_on) json["goes_on"] = true;
  const bool behind = file_ != nullptr && std::ftell(file_) > 0;
  const std::string head = (behind ? "\n" : "") + line_of(json);
  if (file_ == nullptr || std::fwrite(head.data(), 1, head.size(), file_) != head.size() ||
      std::fflush(file_) != 0) {
    return fail(errno == ENOSPC ? ErrorCode::kNoSpace : ErrorCode::kIo,
                options_.path + ": " + std::strerror(errno));
  }
  bytes_ = static_cast<std::uint64_t>(std::max(std::ftell(file_), 0L));
  return {};
}

std::vector<IncidentLog::Asked> IncidentLog::asked_in(const RequestBody& body) {
  return asked_in_op(body);
}

void IncidentLog::answered(const std::vector<Asked>& asked, const Reply& reply, Micros at,
                           Micros took) {
  for (const Asked& one : asked) {
    Json line{{"at", at},
              {"took", took},
              {"op", one.what},
              {"key", recordable(one.key)},
              {"outcome", to_text(reply.outcome)}};
    for (const std::string& argument : one.command) line["command"].push_back(recordable(argument));
    if (!one.range_end.empty()) line["range_end"] = recordable(one.range_end);
    if (reply.reason != Reason::kNone) line["reason"] = to_text(reply.reason);
    if (returned_data_error(reply, one.position)) line["error"] = true;
    add(line_of(line));
  }
}

void IncidentLog::set_members(const std::vector<Member>& members, Micros at) {
  std::vector<std::string> gone = std::exchange(members_, {});
  for (const Member& member : members) {
    if (member.name.empty()) continue;  // it has not started yet
    members_.push_back(member.name);
    if (std::erase(gone, member.name) > 0) continue;
    add(line_of({{"at", at}, {"member", member.name}, {"removed", false}}));
  }
  for (const std::string& name : gone) {
    add(line_of({{"at", at}, {"member", name}, {"removed", true}}));
  }
}

void IncidentLog::hears(const std::string& member, bool heard, Micros at) {
  add(line_of({{"at", at}, {"member", member}, {"heard", heard}}));
}

void IncidentLog::add(const std::string& line) {
  const std::scoped_lock lock(mutex_);
  if (waiting_.size() + line.size() > kWaitingMax) {
    ++left_out_;
  } else {
    waiting_ += line;
  }
}

void IncidentLog::write_loop(const std::stop_token& stop) {
  for (bool last = false; !last;) {
    std::string lines;
    {
      std::unique_lock lock(mutex_);
      last = wakes_.wait_for(lock, stop, kWriteInterval, [&] { return stop.stop_requested(); });
      lines.swap(waiting_);
      if (const std::uint64_t missing = std::exchange(left_out_, 0); missing > 0) {
        lines += line_of({{"left_out", missing}});
      }
    }
    if (lines.empty() || failed_) continue;
    if (bytes_ > options_.bytes_max / 2) {
      failed_ = std::fclose(std::exchange(file_, nullptr)) != 0 ||
                (std::rename(options_.path.c_str(), (options_.path + ".before").c_str()) != 0 &&
                 errno != ENOENT) ||
                !begin_file(true);
    }
    if (!failed_) {
      bytes_ += lines.size();
      failed_ = std::fwrite(lines.data(), 1, lines.size(), file_) != lines.size() ||
                std::fflush(file_) != 0;
    }
    if (failed_) {
      trace(Level::kError, "record_failed",
            options_.path + " cannot be written; recording for capstan replay has stopped");
    }
  }
}

}  // namespace capstan::node
