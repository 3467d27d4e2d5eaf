#include "lab/commands/stage_links.h"

#include <algorithm>
#include <utility>

namespace capstan::lab {
namespace {

constexpr Micros kLinkPollInterval = 200 * kMillisecond;
constexpr Micros kLinkDelayDuration = 1000 * kLoadDurationMax;

}  // namespace

StageLinks::StageLinks(net::Loop& loop, const Cluster& cluster, const ClusterOptions& options)
    : cluster_(cluster),
      links_(options.links),
      lab_token_(options.lab_token),
      http_(net::HttpClient::create(loop)),
      timer_(loop) {}

void StageLinks::start() {
  if (!links_.is_simulated()) return;
  timer_.every(kLinkPollInterval, [this] {
    for (std::uint32_t node = 0; node < cluster_.size(); ++node) poll(node);
  });
}

// The next poll repeats whatever fails.
void StageLinks::poll(std::uint32_t node) {
  post(node, {.kind = net::LabCommand::Kind::kShow}, [this, node](Result<net::HttpResponse> got) {
    if (!got) return;
    const Result<net::LabReply> reply = net::decode_api_lab_reply(got->body);
    if (reply && reply->outcome == Outcome::kOk) restore(node, reply->faults);
  });
}

void StageLinks::restore(std::uint32_t node, const std::vector<net::LabFault>& active) {
  for (std::uint32_t peer = 0; peer < cluster_.size(); ++peer) {
    const std::string name = cluster_.name_of(peer);
    const Micros delay = links_.between(node, peer) / 2;
    const auto delays_peer = [&](const net::LabFault& fault) {
      return fault.peer == name && fault.delay > 0;
    };
    const auto limits_peer = [&](const net::LabFault& fault) {
      return fault.peer == name && fault.bits_per_second > 0;
    };
    if (links_.bits_per_second > 0 && peer != node && std::ranges::none_of(active, limits_peer)) {
      post(node,
           {.kind = net::LabCommand::Kind::kBandwidth,
            .to = {name},
            .for_micros = kLinkDelayDuration,
            .bits_per_second = links_.bits_per_second,
            .outlasts_heal = true},
           [](const Result<net::HttpResponse>&) {});
    }
    if (delay == 0 || std::ranges::any_of(active, delays_peer)) continue;
    post(node,
         {.kind = net::LabCommand::Kind::kDelay,
          .to = {name},
          .delay = delay,
          .for_micros = kLinkDelayDuration},
         [](const Result<net::HttpResponse>&) {});
  }
}

void StageLinks::post(std::uint32_t node, net::LabCommand command, net::HttpCallback done) {
  command.token = lab_token_;
  const NodeAddress address{.host = "127.0.0.1", .port = cluster_.port(node)};
  http_->call(address.call("POST", "/api/v1/lab", net::encode_api_lab_command(command), kSecond),
              std::move(done));
}

}  // namespace capstan::lab
