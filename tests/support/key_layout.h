// Sets EngineConfig::stores_keys in each EngineWorld and QuietCluster that is created while a
// KeyLayout exists. CAPSTAN_TEST_KEY_LAYOUT=1 does so for a whole run.
#pragma once

#include <cstdlib>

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

 private:
  static inline int instances_ = 0;
};

}  // namespace capstan::test
