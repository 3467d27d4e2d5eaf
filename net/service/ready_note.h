#pragma once

#include <functional>
#include <memory>
#include <utility>

namespace capstan::net {

// A note that something is ready, to somebody who is named later.
class ReadyNote {
 public:
  std::function<void()> giver() const {
    return [to = to_] { (*to)(); };
  }
  void give_to(std::function<void()> ready) { *to_ = std::move(ready); }

 private:
  std::shared_ptr<std::function<void()>> to_ = std::make_shared<std::function<void()>>([] {});
};

}  // namespace capstan::net
