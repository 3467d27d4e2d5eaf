// Sets EngineConfig::stores_keys in each EngineWorld and QuietCluster that is created while a
// KeyLayout exists. CAPSTAN_TEST_KEY_LAYOUT=1 does so for a whole run. With the value `heal`, an
// EngineWorld starts at cluster version 4, and begins to convert its rows before its first heal.
#pragma once

#include <cstdlib>
#include <string_view>

namespace capstan::test {

class KeyLayout {
 public:
  KeyLayout() { ++instances_; }
  ~KeyLayout() { --instances_; }
  KeyLayout(const KeyLayout&) = delete;
  KeyLayout& operator=(const KeyLayout&) = delete;

  static bool is_selected() {
    return instances_ > 0 || std::getenv("CAPSTAN_TEST_KEY_LAYOUT") != nullptr;
  }
  static bool converts_at_heal() {
    const char* value = std::getenv("CAPSTAN_TEST_KEY_LAYOUT");
    return instances_ == 0 && value != nullptr && std::string_view(value) == "heal";
  }

 private:
  static inline int instances_ = 0;
};

}  // namespace capstan::test
