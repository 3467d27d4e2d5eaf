// Seeded random values of the request and result types. A struct is filled through aggregate
// initialisation, so the values do not depend on the field lists under test.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "core/api/reply.h"
#include "core/util/random.h"

namespace capstan::test {

// Converts to a random value of any type.
class Arbitrary {
 public:
  // With `binary`, strings may be invalid UTF-8.
  Arbitrary(Rng& rng, bool binary, int depth = 0) : rng_(rng), binary_(binary), depth_(depth) {}

  template <class T>
  operator T() && {
    return make<T>();
  }
  // The template would be ambiguous with the converting constructor of std::optional.
  operator std::optional<KeyValue>() && { return make<std::optional<KeyValue>>(); }
  operator std::optional<std::string>() && { return make<std::optional<std::string>>(); }
  operator std::optional<std::int64_t>() && { return make<std::optional<std::int64_t>>(); }
  operator std::optional<Durability>() && { return make<std::optional<Durability>>(); }
  operator std::optional<SiblingRule>() && { return make<std::optional<SiblingRule>>(); }

  template <class T>
  T make() {
    T value{};
    fill(value);
    return value;
  }

 private:
  // An enum that is not listed always gets its first value.
  static constexpr std::tuple kLastValues{
      SortOrder::kDescend,         SortTarget::kValue,
      CompareResult::kNotEqual,    CompareTarget::kLease,
      AlarmType::kCorrupt,         AlarmRequest::Action::kClear,
      AuthRequest::Action::kRoles, MemberChangeRequest::Action::kPromote,
      MergeRule::kCounter,         KeyspaceRequest::Action::kConfigure,
      SiblingRule::kKeep,          Permission::Kind::kReadWrite,
      Durability::kNone,           Fate::kOpen,
      WriteFate::kNowhere};

  Arbitrary inner() { return {rng_, binary_, depth_ + 1}; }

  template <class T, class... Members>
  void fill(T& value, Members... members) {
    if constexpr (std::is_enum_v<T>) {
      const auto count = [](auto... last) {
        return ((std::is_same_v<T, decltype(last)> ? std::to_underlying(last) : 0U) + ... + 1U);
      };
      value = static_cast<T>(rng_.below(std::apply(count, kLastValues)));
    } else if constexpr (std::is_arithmetic_v<T>) {
      value = static_cast<T>(rng_.chance(0.3) ? 0 : rng_.next() >> (rng_.below(4) * 20));
    } else if constexpr (!std::is_aggregate_v<T>) {
      return;
    } else if constexpr (requires { T{std::move(members)..., inner()}; }) {
      fill(value, members..., inner());
    } else {
      value = T{std::move(members)...};
    }
  }
  void fill(Mode& mode) { mode = rng_.chance(0.5) ? Mode::kCp : Mode::kAp; }
  void fill(Consistency& levels) {
    constexpr const char* kTexts[] = {"default", "quorum", "read=bounded:2s,write=all", "session"};
    levels = *parse_consistency(kTexts[rng_.below(4)]);
  }
  void fill(KeyTypes& types) { types = rng_.below(2) * rng_.next(); }
  void fill(BoxedStatus& status) { fill(*(status = std::make_shared<StatusResult>())); }
  void fill(std::string& text) {
    constexpr const char* kParts[] = {"a", "key/", "\"", "\\", "\n", "\x01", "é", "\xff"};
    for (auto n = rng_.below(4); n > 0; --n) text += kParts[rng_.below(binary_ ? 8 : 7)];
  }
  template <class T>
  void fill(std::vector<T>& list) {
    list.resize(depth_ < 10 ? rng_.below(3) : 0);
    for (T& element : list) inner().fill(element);
  }
  template <class T>
  void fill(std::optional<T>& value) {
    if (rng_.chance(0.5)) fill(value.emplace());
  }
  template <class... Ts>
  void fill(std::variant<Ts...>& variant) {
    std::uint64_t index = rng_.below(sizeof...(Ts));
    ((index-- == 0 ? fill(variant.template emplace<Ts>()) : void()), ...);
  }

  Rng& rng_;
  bool binary_;
  int depth_;
};

}  // namespace capstan::test
