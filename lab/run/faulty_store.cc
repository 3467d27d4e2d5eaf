#include "lab/run/faulty_store.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>
#include <variant>

namespace capstan::lab {
namespace {

// The request then reads or writes a key that the script never uses.
void divert(FaultyStore::Request& request, const std::string& key) {
  for (std::vector<std::string>& words : request.commands)
    std::replace(words.begin() + 1, words.end(), key, (request.writes ? "lost:" : "none:") + key);
}

}  // namespace

FaultyStore::FaultyStore(std::uint32_t seed)
    : defect_(static_cast<Defect>(seed % kDefects)),
      rate_(std::array{1.0, 0.5, 0.25}[seed / kDefects % 3]),
      rng_(seed) {}

FaultyStore::Report FaultyStore::alter(Request& request) {
  using enum Defect;
  if (request.is_of_invariant != (defect_ == kMisreportsState)) return nullptr;
  if (defect_ == kFreezes || (defect_ == kReadsStale && !request.writes))
    return repeat_first_reply(request);
  if (!rng_.chance(rate_)) return nullptr;
  if (defect_ == kMisreports && rng_.chance(0.2))
    return [](LuaList& replies) { replies.front() = {DataError{"ERR the store is faulty"}}; };
  if (defect_ == kMisreports || defect_ == kMisreportsState)
    return [this](LuaList& replies) { falsify(replies[rng_.below(replies.size())]); };
  if (defect_ == (request.writes ? kDropsWrites : kMissesKeys))
    divert(request, request.keys[rng_.below(request.keys.size())]);
  if (defect_ != kRepeatsWrites || !request.writes) return nullptr;
  const auto once = request.commands;
  request.commands.insert(request.commands.end(), once.begin(), once.end());
  return [count = once.size()](LuaList& replies) { replies.resize(count); };
}

FaultyStore::Report FaultyStore::repeat_first_reply(Request& request) {
  std::vector<std::string> kind = request.keys;
  for (const std::vector<std::string>& words : request.commands) kind.push_back(words.front());
  const auto first = first_replies_.find(kind);
  if (first == first_replies_.end())
    return [this, kind](const LuaList& replies) { first_replies_.emplace(kind, replies); };
  if (!rng_.chance(rate_)) return nullptr;
  for (const std::string& key : request.keys) divert(request, key);
  return [first](LuaList& replies) { replies = first->second; };
}

void FaultyStore::alter_outcome(ExecutedOperation& op) {
  if (defect_ != Defect::kDeniesWrites || !op.is_write() || !rng_.chance(rate_)) return;
  op.completion = Completion::kRefused;
  op.outcome = Outcome::kFailed;
}

void FaultyStore::falsify(LuaValue& reply) {
  if (auto* number = std::get_if<std::int64_t>(&reply.value)) {
    *number = other_number(*number);
  } else if (auto* text = std::get_if<std::string>(&reply.value)) {
    std::int32_t value = 0;
    const char* end = text->data() + text->size();
    const auto [stop, error] = std::from_chars(text->data(), end, value);
    const bool is_number = error == std::errc() && stop == end;
    *text = is_number ? std::to_string(other_number(value)) : *text + '0';
  } else if (auto* items = std::get_if<LuaList>(&reply.value); items == nullptr) {
    reply.value = std::to_string(other_number(0));
  } else if (items->empty()) {
    items->push_back({std::string("1")});
  } else if (rng_.chance(0.5)) {
    falsify((*items)[rng_.below(items->size())]);
  } else if (rng_.chance(0.5)) {
    items->push_back(LuaValue(items->front()));
  } else {
    rng_.chance(0.5) ? items->pop_back() : void(std::ranges::reverse(*items));
  }
}

std::int64_t FaultyStore::other_number(std::int64_t number) {
  constexpr std::int64_t kLarge = 1'000'000'000;
  const std::int64_t near = std::clamp(number, -kLarge, kLarge);
  return std::array<std::int64_t, 6>{near + 1, near - 1, 0, 1, kLarge, -kLarge}[rng_.below(6)];
}

}  // namespace capstan::lab
