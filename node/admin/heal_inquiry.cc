#include "node/admin/heal_inquiry.h"

#include <algorithm>
#include <utility>

#include "net/http/json_api.h"

namespace capstan::node {
namespace {

// A write may have moved from one node to another while they were asked in turn.
constexpr int kAskings = 3;

}  // namespace

HealInquiry::HealInquiry(ApiClient& client, const std::vector<PeerStatus>& members,
                         std::vector<Epoch> keyspaces)
    : client_(client), keyspaces_(std::move(keyspaces)) {
  for (const PeerStatus& member : members) {
    if (member.witness) continue;
    members_.push_back(member.name);
    if (const auto at = client_address(member)) {
      at_.emplace(member.name, *at);
    } else {
      silent_.push_back(member.name);
    }
  }
}

template <class Result>
std::map<std::string, Result> HealInquiry::ask(const RequestBody& body, Epoch keyspace) {
  Request request;
  request.body = body;
  request.epoch = keyspace;
  std::vector<ApiCall> calls;
  for (const auto& [name, at] : at_) {
    calls.push_back({at, "POST", "/api/v1/kv", net::encode_api_request(request)});
  }
  std::vector<ApiAnswer> answers = client_.ask_all(calls);
  std::map<std::string, Result> out;
  auto answer = answers.begin();
  for (auto at = at_.begin(); at != at_.end(); ++answer) {
    if (auto* result = std::get_if<Result>(&answer->reply.body)) {
      out.emplace(at->first, std::move(*result));
      ++at;
      continue;
    }
    if (answer->failure == ApiAnswer::Failure::kNone) refused_ = std::move(*answer);
    silent_.push_back(at->first);
    at = at_.erase(at);
  }
  std::ranges::sort(silent_);
  return out;
}

// A cut is one, whichever keyspaces were written to meanwhile.
std::vector<Cut> HealInquiry::cuts() {
  std::map<std::string, EpisodesResult> all;
  for (const Epoch keyspace : keyspaces_) {
    for (auto& [name, result] : ask<EpisodesResult>(EpisodesRequest{}, keyspace)) {
      for (EpisodesResult::Episode& episode : result.episodes) {
        for (const WriteRange& range : episode.writes) written_in_[range.actor.node] = keyspace;
        all[name].episodes.push_back(std::move(episode));
      }
    }
  }
  return cuts_of(all);
}

Cut HealInquiry::part_of(Cut cut, Epoch keyspace) const {
  for (auto& [name, side] : cut.sides) {
    std::erase_if(side.writes, [&](const WriteRange& range) {
      return written_in_.at(range.actor.node) != keyspace;
    });
  }
  return cut;
}

HealReport HealInquiry::report(const Cut& cut, const std::stop_token& stop) {
  HealReport report;
  for (int asking = 0; asking < kAskings; ++asking) {
    report = {.cut = cut};
    for (const Epoch keyspace : keyspaces_) {
      for (const FatesRequest& question : questions_of(part_of(cut, keyspace))) {
        if (stop.stop_requested()) return report;
        std::vector<FatesResult> answers;
        for (auto& [name, result] : ask<FatesResult>(question, keyspace)) {
          answers.push_back(std::move(result));
        }
        if (!add_answers(question, answers, report)) report.all_kept = false;
      }
    }
    if (report.count(WriteFate::kNowhere) == 0) break;
  }
  report.silent = silent_;
  report.removed = removed_since(cut, members_);
  return report;
}

}  // namespace capstan::node
