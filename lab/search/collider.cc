#include "lab/search/collider.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <set>
#include <string_view>

namespace capstan::lab {

std::vector<std::int64_t> numbers_of(const Workload& workload) {
  const std::string_view source = workload.script;
  std::set<std::int64_t> found{1};
  for (std::size_t at = 0;
       (at = source.find_first_of("0123456789", at)) != std::string_view::npos;) {
    double value = 0;
    at = static_cast<std::size_t>(std::from_chars(source.begin() + at, source.end(), value).ptr -
                                  source.begin());
    const bool is_weight = source.substr(at).starts_with(", function");
    if (value < 1e15 && !is_weight) found.insert(std::llround(value < 1 ? value * 1e9 : value));
  }
  for (const Dataset& data : workload.data) found.insert(data.initial / data.amount.low);
  return {found.begin(), found.end()};
}

void copy_draws(std::vector<Draw> model, std::vector<Draw>& draws) {
  for (Draw& draw : draws) {
    const auto alike = std::ranges::find_if(
        model, [&](const Draw& one) { return one.low == draw.low && one.high == draw.high; });
    if (alike == model.end()) continue;
    draw.value = alike->value;
    model.erase(alike);
  }
}

Collider::Collider(const TrialSpace& space, const std::vector<std::int64_t>& constants, Rng& rng)
    : space_(space),
      constants_(constants),
      rng_(rng),
      same_draw_(pick_from(std::array{1.0, 0.85, 0.7, 0.5}, rng)),
      same_user_(pick_from(std::array{1.0, 0.6, 0.3, 0.0}, rng)),
      known_user_(pick_from(std::array{1.0, 0.3, 0.0}, rng)),
      stays_low_(rng.chance(0.15)) {}

ChosenOperation Collider::next(ChosenOperation op, std::uint32_t node, bool overlaps) {
  op.user = choose_user(op.user, node, overlaps);
  op.node = space_.node_for(op.user, node);
  const ChosenOperation* model = nullptr;
  for (const ChosenOperation& other : earlier_) {
    if (!other.draws.empty() && (model == nullptr || rng_.chance(0.7))) model = &other;
  }
  const bool swaps = rng_.chance(0.2);
  for (std::size_t i = 0; i < op.draws.size(); ++i) {
    Draw& draw = op.draws[i];
    const std::int64_t value = choose_draw(op, i, model, swaps);
    draw.value = value < draw.low || value > draw.high ? rng_.between(draw.low, draw.high) : value;
  }
  add(op);
  return op;
}

std::uint32_t Collider::choose_user(std::uint32_t known, std::uint32_t node, bool overlaps) {
  const std::int64_t nodes = space_.nodes, users = space_.users;
  std::int64_t user = node + nodes * rng_.between(0, rng_.chance(0.7) ? 1 : users / nodes);
  if (rng_.chance(known_user_)) {
    user = known;
  } else if (!earlier_.empty() && rng_.chance(same_user_)) {
    user = (rng_.chance(0.6) ? earlier_.back() : pick_from(earlier_, rng_)).user;
  } else if (stays_low_) {
    user = rng_.chance(0.5) ? 0 : node;
  } else if (rng_.chance(0.15)) {
    user = number_of_trial() - 1;
  } else if (rng_.chance(0.25)) {  // for `op.user == 7`, or a team of `op.user % 10`
    user = pick_from(constants_, rng_);
    user += earlier_.empty() || rng_.chance(0.5) ? -1 : std::int64_t{earlier_.back().user};
  }
  if (user < 0 || user >= users) user = node;
  if (overlaps && !earlier_.empty() && user == earlier_.back().user)
    user = user == node ? (user + nodes) % users : node;
  return static_cast<std::uint32_t>(user);
}

// The n-th draw of a range repeats the model's n-th draw of that range, or with `swaps` its next.
std::int64_t Collider::choose_draw(const ChosenOperation& op, std::size_t index,
                                   const ChosenOperation* model, bool swaps) {
  const Draw& draw = op.draws[index];
  const auto is_alike = [&](const Draw& other) {
    return other.low == draw.low && other.high == draw.high;
  };
  if (stays_low_)
    return rng_.chance(0.8) ? draw.low + (rng_.chance(same_draw_) ? 0 : 1) : draw.value;
  std::vector<std::int64_t> alike;
  const auto collect = [&](const ChosenOperation& from) {
    for (const Draw& other : from.draws) {
      if (is_alike(other)) alike.push_back(other.value);
    }
  };
  if (model != nullptr) collect(*model);
  if (alike.empty()) std::ranges::for_each(earlier_, collect);
  if (alike.empty() && !earlier_.empty() && rng_.chance(0.35)) return number_of_trial();
  if (!alike.empty()) {
    const auto nth = static_cast<std::size_t>(std::count_if(op.draws.data(), &draw, is_alike));
    const std::size_t source = swaps ? nth ^ 1 : nth;
    const std::int64_t same = alike[source % alike.size()];
    if (rng_.chance(source < alike.size() ? same_draw_ : 0.5)) return same;
    if (rng_.chance(0.3))
      return same + (same == draw.low || (same < draw.high && rng_.chance(0.5)) ? 1 : -1);
  }
  return rng_.chance(alike.empty() ? 0.55 : 0.3) ? draw.value : new_value(draw);
}

// An ID, a user or a draw of an earlier operation.
std::int64_t Collider::number_of_trial() {
  if (earlier_.empty()) return 1;
  const std::size_t index = rng_.below(earlier_.size());
  const ChosenOperation& op = earlier_[index];
  if (!op.draws.empty() && rng_.chance(0.5)) return pick_from(op.draws, rng_).value;
  return static_cast<std::int64_t>(rng_.chance(0.5) ? op.user : index) + 1;
}

std::int64_t Collider::new_value(const Draw& draw) {
  if (rng_.chance(0.4)) return rng_.chance(0.5) ? draw.low : draw.high;
  return rng_.chance(0.5) ? pick_from(constants_, rng_) : rng_.between(draw.low, draw.high);
}

}  // namespace capstan::lab
