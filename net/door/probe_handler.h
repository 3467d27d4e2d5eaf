// The handlers of a listener that serves only health checks (Door::open_for_probes).
//
// The listener refuses all other requests before they reach a handler. The health must include a
// failed check, which explains those refusals.
#pragma once

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "net/service/handler.h"

namespace capstan::net {

class ProbeHandler final : public Handler, public AdminHandler {
 public:
  explicit ProbeHandler(std::function<Health()> health) : health_(std::move(health)) {}

  Health health() override { return health_(); }
  std::string_view name_of(NodeId) const override { return {}; }

  std::string cause() const {
    const Health now = health_();
    const auto failed = std::ranges::find(now.checks, false, &HealthCheck::ok);
    CAPSTAN_ASSERT(failed != now.checks.end());
    return failed->detail;
  }

 private:
  Sequencing handle(Request&&, Answer) override { std::abort(); }
  std::unique_ptr<WatchStream> watch(WatchOptions) override { std::abort(); }
  std::unique_ptr<BackupStream> backup(const Caller&, std::function<void()>) override {
    std::abort();
  }
  std::string metrics_text() override { std::abort(); }
  void lab(LabCommand, LabAnswer) override { std::abort(); }
  std::unique_ptr<PictureStream> pictures(std::function<void()>) override { std::abort(); }
  void ask_other(OtherCall, OtherAnswer) override { std::abort(); }
  void heal_report(std::string, Epoch, OtherAnswer) override { std::abort(); }

  std::function<Health()> health_;
};

}  // namespace capstan::net
