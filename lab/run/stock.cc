#include "lab/run/stock.h"

#include <utility>

namespace capstan::lab {
namespace {

constexpr Micros kPatience = 15 * kSecond;  // it cannot be put there twice

}  // namespace

Stock::Stock(Nodes& nodes, const PlanOptions& plan)
    : nodes_(nodes), at_each_(stock_at_each_node(plan)) {
  if (plan.type != ValueType::kBounded) return;
  for (const PlannedOperation& op : plan_load(plan)) keys_.insert(op.key);
}

bool Stock::is_there() {
  if (keys_.empty()) return true;
  if (!std::exchange(begun_, true)) {
    clients_ = nodes_.clients(0);
    DataCommands more;
    for (const std::string& key : keys_)
      more.push_back({"bounded.add", key, std::to_string(at_each_)});
    for (std::uint32_t node = 0; node < nodes_.size(); ++node) {
      clients_->run(node, more, false, kPatience,
                    [this](const auto& said) { put_ += said ? 1 : 0; });
    }
  } else if (put_ == nodes_.size() && seen_ < nodes_.size() && !std::exchange(looking_, true)) {
    look();
  }
  return seen_ == nodes_.size();
}

// What a node put there came to the others as one: the last key stands for all.
void Stock::look() {
  clients_->run(
      seen_, {{"bounded.get", *keys_.rbegin()}}, false, kPatience, [this](const auto& said) {
        looking_ = false;
        if (!said) return;
        const std::optional<std::string> there = content_of(ValueType::kBounded, said->front());
        if (there == std::to_string(at_each_ * nodes_.size())) ++seen_;
      });
}

}  // namespace capstan::lab
