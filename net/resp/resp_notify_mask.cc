// The name of a mask's setting is the user. Its value is a Unix time in milliseconds, followed by
// 16 bits. Bit N stands for kNotifyFlags[N].
#include "net/resp/resp_notify_mask.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "engine/request_keys.h"

namespace capstan::net {
namespace {

constexpr ByteView kNotifyFlags = "g$lshzxetdnKEm";
constexpr std::size_t kFlagsInA = 10;
constexpr int kMaskBits = 16;

char class_of_event(ByteView event) {
  constexpr std::pair<ByteView, char> kClasses[] = {
      {"set", '$'},     {"incrby", '$'},  {"pfadd", '$'},  {"del", 'g'},     {"expire", 'g'},
      {"persist", 'g'}, {"expired", 'x'}, {"new", 'n'},    {"keymiss", 'm'}, {"register", 'd'},
      {"rpush", 'l'},   {"rpop", 'l'},    {"evicted", 'e'}};
  for (const auto& [name, flag] : kClasses) {
    if (name == event) return flag;
  }
  if (event.starts_with("json.")) return 'd';
  return event.front() == 'x' ? 't' : event.front();  // l, s, h and z
}

std::uint64_t mask_setting(const pubsub::Broker& broker, ByteView user) {
  return std::max(broker.setting(""), broker.setting(user));
}

}  // namespace

std::optional<NotifyMask> NotifyMask::parse(ByteView flags) {
  std::uint64_t bits = 0;
  for (const char flag : flags) {
    if (flag != 'A' && !kNotifyFlags.contains(flag)) return std::nullopt;
    bits |= flag == 'A' ? (1U << kFlagsInA) - 1 : 1U << kNotifyFlags.find(flag);
  }
  return NotifyMask(bits);
}

NotifyMask NotifyMask::of(const pubsub::Broker& broker, ByteView user) {
  const std::uint64_t setting = mask_setting(broker, user);
  return setting != 0 ? NotifyMask(setting) : parse("AKE").value_or(NotifyMask(0));
}

void NotifyMask::store(pubsub::Broker& broker, ByteView user, Micros unix_time) const {
  auto time = static_cast<std::uint64_t>(unix_time / kMillisecond);
  for (const auto& [name, value] : broker.settings())
    time = std::max(time, (value >> kMaskBits) + 1);
  broker.raise_setting(std::string(user), time << kMaskBits | bits_);
}

bool NotifyMask::has(char flag) const {
  const std::size_t bit = kNotifyFlags.find(flag);
  return bit != ByteView::npos && (bits_ >> bit & 1) != 0;
}

bool NotifyMask::selects(ByteView event) const { return has(class_of_event(event)); }

std::string NotifyMask::text() const {
  std::string flags;
  for (const char flag : kNotifyFlags) {
    if (has(flag)) flags += flag;
    if (flags == kNotifyFlags.substr(0, kFlagsInA)) flags = 'A';
  }
  return flags;
}

bool wants_key_misses(const pubsub::Broker& broker) {
  return std::ranges::any_of(broker.settings(), [&](const auto& setting) {
    return NotifyMask(setting.second).has('m') && setting.second >= broker.setting("");
  });
}

void report_key_misses(RespPlan& plan, std::function<void(ByteView key)> report) {
  constexpr std::size_t kKeysMax = 1000;  // each adds an operation to the request
  std::vector<std::string> keys;
  each_named_range(plan.ask, [&](const KeyBounds& named) {
    if (named.single && keys.size() < kKeysMax) keys.push_back(named.from);
  });
  for (const std::string& key : keys) plan.add<DataRequest>().args = {"exists", key};
  plan.say = [keys = std::move(keys), report = std::move(report), say = std::move(plan.say)](
                 RespWriter& out, TxnResult& txn) mutable {
    const std::size_t first = txn.responses.size() - keys.size();
    for (std::size_t i = 0; i < keys.size(); ++i) {
      const auto& exists = std::get<DataResult>(txn.responses.at(first + i).result);
      if (std::get<std::int64_t>(exists.value) == 0) report(keys[i]);
    }
    txn.responses.resize(first);
    say(out, txn);
  };
}

}  // namespace capstan::net
