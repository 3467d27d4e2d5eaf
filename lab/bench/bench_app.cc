#include "lab/bench/bench_app.h"

#include <algorithm>
#include <charconv>

#include "core/util/check.h"

namespace capstan::lab {
namespace {

constexpr std::uint32_t kRecordDigits = 9;
constexpr std::size_t kValueFieldBytes = kAppValueBytesMin / 2;

void begin_app_request(BenchRequest& request, Micros now) {
  request.action = WorkloadAction::kUpdate;
  request.step = {.sent = now};
}

}  // namespace

BenchApp::BenchApp(const BenchPlan& plan)
    : plan_(plan),
      rng_(plan.seed),
      reserved_(plan.keys),
      doubtful_(plan.keys),
      value_(std::max(plan.value_bytes, kAppValueBytesMin), ' ') {
  CAPSTAN_ASSERT(!plan.prefix.empty());
  for (char& c : value_) c = static_cast<char>('!' + rng_.below(90));
}

bool BenchApp::next_in(BenchStage stage, std::uint64_t index, Micros now, BenchRequest& request) {
  begin_app_request(request, now);
  request.step.record = index;
  request.step.is_checked = stage != BenchStage::kCleanup;
  return make_in(stage, index, request);
}

void BenchApp::next(Micros now, BenchRequest& request) {
  begin_app_request(request, now);
  make(request);
}

BenchApp::Fault BenchApp::finish(const BenchRequest& request, const BenchReply& reply, Micros now) {
  const AppStep& step = request.step;
  if (!step.is_checked) return {};
  if (step.reserves_record) {
    CAPSTAN_ASSERT(reserved_[step.record]);
    reserved_[step.record] = false;
    if (reply.outcome == Outcome::kUnknown && !is_read(request.action)) {
      doubtful_[step.record] = true;
    }
  }
  if (reply.is_ok()) return check(request, reply, now);
  on_error(request, reply.outcome);
  return {};
}

std::uint64_t BenchApp::reserve_record(BenchRequest& request) {
  const std::uint64_t first = rng_.below(plan_.keys);
  std::uint64_t record = first;
  while (reserved_[record]) {
    record = (record + 1) % plan_.keys;
    CAPSTAN_ASSERT(record != first);
  }
  reserved_[record] = request.step.reserves_record = true;
  return request.step.record = record;
}

const std::string& BenchApp::key_of(std::uint64_t record) {
  return key_.assign(plan_.prefix).append(bench_key(record, kRecordDigits));
}

const std::string& BenchApp::value_of(std::uint64_t record, Micros stamp) {
  char* const at = value_.data();
  std::fill_n(at, kAppValueBytesMin, '.');
  std::to_chars(at, at + kValueFieldBytes, record);
  std::to_chars(at + kValueFieldBytes, at + kAppValueBytesMin, stamp);
  return value_;
}

std::optional<BenchApp::Value> BenchApp::parse_value(std::string_view value) const {
  const auto field = [&](std::size_t offset, auto& number) {
    const char* const end = value.data() + offset + kValueFieldBytes;
    const auto parsed = std::from_chars(end - kValueFieldBytes, end, number);
    return parsed.ec == std::errc() && std::count(parsed.ptr, end, '.') == end - parsed.ptr;
  };
  Value parsed;
  const bool intact = value.size() == value_.size() &&
                      value_.ends_with(value.substr(kAppValueBytesMin)) &&
                      field(0, parsed.record) && field(kValueFieldBytes, parsed.stamp);
  return intact ? std::optional(parsed) : std::nullopt;
}

void BenchApp::set_command(BenchRequest& request, std::initializer_list<std::string_view> words) {
  request.step.name = *words.begin();
  request.words.assign(words.begin(), words.end());
}

}  // namespace capstan::lab
