#include "tests/soak/cp_soak.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "lab/check/linearizable.h"
#include "tests/soak/watch_log.h"

namespace capstan::soak {
namespace {

constexpr std::uint64_t kKeys = 60;
constexpr Micros kOperationEvery = 2 * kMillisecond;

// The end of what a process said.
std::string last_words(const std::string& path) {
  const std::string text = lab::file_text(path);
  return text.substr(text.size() - std::min<std::size_t>(text.size(), 500));
}

}  // namespace

void CpSoak::start_clients() {
  clients_ = cluster_->clients(origin_);
  for (std::size_t n = 0; n < kNodes; ++n) watch(n, 1);
  load_.every(kOperationEvery, [this] { operate(); });
}

void CpSoak::look_after_clients() {
  for (std::size_t n = 0; n < watchers_.size() && !failed(); ++n) {
    if (!watchers_[n]->running()) resume(n);
  }
}

// The first ones have all nodes, each beginning with another; the later ones, which are not
// resumed, have one each.
void CpSoak::watch(std::size_t n, std::uint64_t from) {
  std::string endpoints;
  for (std::uint32_t i = 0; i < (n < kNodes ? kNodes : 1); ++i) {
    const auto node = static_cast<std::uint32_t>((n + resumed_ + i) % kNodes);
    endpoints += (i == 0 ? "127.0.0.1:" : ",127.0.0.1:") + std::to_string(cluster_->port(node));
  }
  auto process = lab::ChildProcess::start(
      {"/usr/bin/env", "ETCDCTL_API=3", "etcdctl", "--endpoints=" + endpoints, "watch", "",
       "--prefix", "--rev=" + std::to_string(from), "-w", "json"},
      watched(n));
  if (!process) return fail("etcdctl does not start: " + process.error().context);
  if (n == watchers_.size()) watchers_.emplace_back();
  watchers_[n] = std::move(*process);
}

void CpSoak::operate() {
  lab::PlannedOperation op;
  op.node = static_cast<std::uint32_t>(rng_.below(kNodes));
  op.key = "k" + std::to_string(rng_.below(kKeys));
  const std::uint64_t draw = rng_.below(100);
  op.kind = draw < 45 ? lab::OpKind::kPut : draw < 55 ? lab::OpKind::kDelete : lab::OpKind::kGet;
  if (op.kind == lab::OpKind::kPut) op.value = "v" + std::to_string(++values_);
  clients_->begin(op);
}

// etcdctl asks for a leader and ends when its node has none for a while. Whoever watches goes on
// behind the last revision seen.
void CpSoak::resume(std::size_t n) {
  const std::string said = last_words(watched(n));
  if (said.find("etcdserver: no leader") == std::string::npos) {
    return fail("watcher " + std::to_string(n + 1) + " " + watchers_[n]->ending() + ": " + said);
  }
  ++resumed_;  // elsewhere
  watch(n, last_revision_in(watched(n)) + 1);
}

// What there is, told anew by each node; and up to where.
std::string CpSoak::unsettled() {
  if (!std::exchange(looks_for_the_end_, true)) {
    cluster_->status(0, [this](Result<StatusResult> status) {
      if (!status) return fail("no status: " + status.error().context);
      final_ = status->revision.value;
      say("the last revision is " + std::to_string(final_));
      for (std::size_t n = kNodes; n < 2 * kNodes; ++n) watch(n, 1);
    });
  }
  if (final_ == 0 || watchers_.size() < 2 * kNodes) return "a node did not say how far it is";
  bool all = true;
  std::string said;
  for (std::size_t n = 0; n < watchers_.size(); ++n) {
    const std::uint64_t last = last_revision_in(watched(n));
    all = all && last >= final_;
    said += " " + std::to_string(last);
  }
  if (all) return {};
  return "a watcher did not come to revision " + std::to_string(final_) + ":" + said;
}

std::string CpSoak::judge() {
  for (const auto& process : watchers_) process->kill_and_reap();
  const Result<std::vector<WatchedEvent>> truth = read_watch_log(watched(kNodes));
  if (!truth) return "what etcdctl wrote cannot be read: " + truth.error().context;
  for (std::size_t n = 0; n < watchers_.size(); ++n) {
    const Result<std::vector<WatchedEvent>> seen = read_watch_log(watched(n));
    if (!seen) return "what etcdctl wrote cannot be read: " + seen.error().context;
    if (auto wrong = first_difference(*truth, *seen); !wrong.empty()) {
      return "watcher " + std::to_string(n + 1) + ": " + wrong;
    }
  }
  const lab::History history = clients_->take();
  print_counts(history);
  std::printf("%12llu  watches resumed\n", static_cast<unsigned long long>(resumed_));
  std::printf("%12zu  events, at each of %zu watchers\n", truth->size(), watchers_.size());
  if (auto wrong = compare_with_history(*truth, history); !wrong.empty()) return wrong;
  const lab::LinearizableResult result = lab::check_linearizable(history);
  std::printf("%12llu  operations judged on %llu keys: linearizable %s\n",
              static_cast<unsigned long long>(result.operations),
              static_cast<unsigned long long>(result.keys),
              std::string(to_text(result.verdict)).c_str());
  if (result.verdict != lab::Verdict::kYes) return result.key + "\n" + result.counterexample;
  return {};
}

}  // namespace capstan::soak
