#include "node/incident_log.h"

#include <cerrno>
#include <chrono>
#include <cstring>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/trace.h"

namespace capstan::node {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kWaitingMax = 4 * 1024 * 1024;
constexpr auto kWriteInterval = std::chrono::milliseconds(200);

std::string line_of(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace) + '\n';
}

void add_asked(const RequestOp& op, std::vector<IncidentLog::Asked>& out) {
  if (const auto* data = std::get_if<DataRequest>(&op.op)) {
    // Commands on numbers and collections: what changes a number, and what only looks.
    if (data->args.size() < 2) return;
    const std::string& name = data->args[0];
    if (name == "persist" || name == "pexpire" || name == "pexpireat") return;  // not replayed
    if (name == "del") {
      for (std::size_t i = 1; i < data->args.size(); ++i) out.push_back({"del", data->args[i]});
      return;
    }
    if (name == "getex") return out.push_back({"get", data->args[1]});
    const bool adds = name.starts_with("incr") || name.starts_with("decr");
    RequestBody alone = TxnRequest{};
    std::get<TxnRequest>(alone).success.push_back(op);
    out.push_back({adds ? "add" : is_write(alone) ? "put" : "get", data->args[1]});
  } else if (const auto* get = std::get_if<RangeRequest>(&op.op)) {
    out.push_back({"get", get->range.key});
  } else if (const auto* put = std::get_if<PutRequest>(&op.op)) {
    out.push_back({"put", put->key});
  } else if (const auto* erase = std::get_if<DeleteRangeRequest>(&op.op)) {
    out.push_back({"del", erase->range.key});
  }
}

}  // namespace

Result<std::unique_ptr<IncidentLog>> IncidentLog::open(Options options) {
  std::unique_ptr<IncidentLog> log(new IncidentLog(std::move(options)));
  if (Status begun = log->begin_file(false); !begun) return std::unexpected(begun.error());
  log->writer_ = std::thread([self = log.get()] { self->write_loop(); });
  return log;
}

IncidentLog::~IncidentLog() {
  if (writer_.joinable()) {
    {
      const std::scoped_lock lock(mutex_);
      stopping_ = true;
    }
    wakes_.notify_one();
    writer_.join();
  }
  if (file_ != nullptr) std::fclose(file_);
}

// An earlier start may have left one: it goes on, with a head of its own. Its last line may be
// torn.
Status IncidentLog::begin_file(bool goes_on) {
  file_ = std::fopen(options_.path.c_str(), "ab");
  Json json{{"v", 1},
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
  std::vector<Asked> out;
  if (const auto* txn = std::get_if<TxnRequest>(&body)) {
    for (const RequestOp& op : txn->success) add_asked(op, out);
    if (txn->compare.empty() || !is_write(body)) return out;
    std::erase_if(out, [](const Asked& one) { return one.what == "get"; });
    for (Asked& one : out) one.what = "if";
  } else if (const auto* get = std::get_if<RangeRequest>(&body)) {
    add_asked({*get}, out);
  } else if (const auto* put = std::get_if<PutRequest>(&body)) {
    add_asked({*put}, out);
  } else if (const auto* erase = std::get_if<DeleteRangeRequest>(&body)) {
    add_asked({*erase}, out);
  }
  return out;
}

void IncidentLog::answered(const std::vector<Asked>& asked, Outcome outcome, Micros at,
                           Micros took) {
  for (const Asked& one : asked) {
    add(line_of({{"at", at},
                 {"took", took},
                 {"op", one.what},
                 {"key", one.key},
                 {"outcome", to_text(outcome)}}));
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

void IncidentLog::write_loop() {
  for (bool stop = false; !stop;) {
    std::string lines;
    {
      std::unique_lock lock(mutex_);
      stop = wakes_.wait_for(lock, kWriteInterval, [this] { return stopping_; });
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
