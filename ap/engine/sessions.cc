// The layout of a session token (notation: core/util/coding.h).
//
// Without keyspaces, a session token is `0` in CP mode and a hex-encoded vector in AP mode. With
// them, it is `k` and then, in hex, the v latest epoch followed by a v epoch and a vector per AP
// group. A token that covers CP keys begins with `r`, and has their v revision in front of the
// latest epoch. A sequence with bit 55 set counts all writes of that node's incarnations up to the
// entry's.
#include "ap/engine/sessions.h"

#include <algorithm>
#include <utility>

#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/hex.h"

namespace capstan::ap {
namespace {

constexpr Epoch kOwnGroup{1};  // where there never were keyspaces a token is its vector alone
constexpr char kOfKeyspaces = 'k', kWithRevision = 'r';
constexpr std::uint64_t kSummaryFlag = std::uint64_t{1} << 55;  // in a sequence number

}  // namespace

std::string token_text(const Token& token) {
  std::string bytes;
  if (token.known == kOwnGroup && !token.cp_revision) {
    if (token.seen.empty()) return "0";
    put_vector(bytes, token.seen.at(kOwnGroup));
    return hex(bytes);
  }
  if (token.cp_revision) put_varint(bytes, token.cp_revision.value);
  put_varint(bytes, token.known.value);
  for (const auto& [epoch, vector] : token.seen) {
    put_varint(bytes, epoch.value);
    put_vector(bytes, vector);
  }
  return (token.cp_revision ? kWithRevision : kOfKeyspaces) + hex(bytes);
}

std::optional<Token> read_token(const std::string& text) {
  Token token;
  if (text.empty() || text == "0") return token;
  const bool of_keyspaces = text.front() == kOfKeyspaces || text.front() == kWithRevision;
  const std::optional<std::string> bytes = unhex(text.substr(of_keyspaces ? 1 : 0));
  if (!bytes) return std::nullopt;
  Reader in(*bytes);
  if (text.front() == kWithRevision) token.cp_revision = {in.varint()};
  if (of_keyspaces) {
    token.known = {in.varint()};
    while (in.ok() && !in.done()) {
      const Epoch epoch{in.varint()};
      if (!epoch || epoch > token.known) in.reject();
      token.seen[epoch] = read_vector(in);
    }
  } else {
    token.seen[kOwnGroup] = read_vector(in);
  }
  return in.done() ? std::optional(std::move(token)) : std::nullopt;
}

SharedBytes joined_tokens(const SharedBytes& a, const SharedBytes& b) {
  if (!a || !b) return a ? a : b;
  Token all = read_token(*a).value_or(Token());
  const Token other = read_token(*b).value_or(Token());
  all.known = std::max(all.known, other.known);
  all.cp_revision = std::max(all.cp_revision, other.cp_revision);
  for (const auto& [epoch, vector] : other.seen) all.seen[epoch].join(vector);
  return shared_bytes(token_text(all));
}

Reply no_token() {
  return refused(Reason::kInvalid,
                 "refused: invalid session token; get one from CAPSTAN TOKEN or /api/v1/session. "
                 "Not applied.");
}

VersionVector summarize_retired(const VersionVector& seen, const VersionVector& stable) {
  VersionVector out;
  const auto& entries = seen.entries();
  for (auto first = entries.begin(); first != entries.end();) {
    const auto end = std::find_if(first, entries.end(), [&](const VersionVector::Entry& entry) {
      return entry.first.node != first->first.node;
    });
    auto rest = first;
    std::uint64_t writes = 0;
    for (; rest + 1 != end && stable.covers(Dot{rest->first, rest->second}); ++rest) {
      writes += rest->second.value;
    }
    if (rest - first >= 2) {
      out.raise((rest - 1)->first, {kSummaryFlag | writes});
      first = rest;
    }
    for (; first != end; ++first) out.raise(first->first, first->second);
  }
  return out;
}

bool covers_token(const VersionVector& have, const VersionVector& token) {
  return std::ranges::all_of(token.entries(), [&](const VersionVector::Entry& wanted) {
    if (wanted.second.value < kSummaryFlag) return have.covers(Dot{wanted.first, wanted.second});
    std::uint64_t writes = 0;
    for (const auto& [actor, sequence] : have.entries()) {
      if (actor.node == wanted.first.node && actor <= wanted.first) writes += sequence.value;
    }
    return have.of(wanted.first) && writes >= wanted.second.value - kSummaryFlag;
  });
}

std::optional<Sessions::Wish> Sessions::wish(const SessionRequest& request) const {
  std::optional<Token> after = read_token(request.after);
  if (!after) return std::nullopt;
  Dot written{replica_.actor(), {}};  // the newest write can be from an earlier start
  for (const auto& [actor, sequence] : replica_.vector().entries()) {
    if (actor.node == written.actor.node) written = {actor, sequence};
  }
  return Wish{std::move(after->seen[epoch_]), written, request.replicas, request.age};
}

bool Sessions::holds(const Wish& wish) const {
  return (mutants::any_node || covers_token(replica_.vector(), wish.after)) &&
         (wish.replicas <= 0 || quorums_.holders(wish.written, wish.round) >= wish.replicas) &&
         (wish.age < 0 || replica_.wall() - replica_.complete_until() <= wish.age);
}

VersionVector Sessions::token_vector(ClusterVersion version) const {
  const VersionVector seen = replica_.shown();
  return version >= ClusterVersion::k2 ? summarize_retired(seen, replica_.trimmed()) : seen;
}

SessionResult Sessions::state(const Wish& wish, ClusterVersion version) const {
  return {.holds = holds(wish),
          .token = token_text({epoch_, {{epoch_, token_vector(version)}}}),
          .replicas = quorums_.holders(wish.written, wish.round),
          .age = std::max<Micros>(replica_.wall() - replica_.complete_until(), 0)};
}

void Sessions::wait(Wish wish, Micros until, std::move_only_function<void(bool)> then) {
  waiting_.push_back({std::move(wish), until, std::move(then)});
}

bool Sessions::await_age() const {
  return std::ranges::any_of(waiting_, [](const Waiting& one) { return one.wish.age >= 0; });
}

void Sessions::advance(Micros now) {
  if (waiting_.empty()) return;
  std::vector<Waiting> all = std::exchange(waiting_, {});  // who is called may wait anew
  for (Waiting& one : all) {
    const bool ready = holds(one.wish);
    if (ready || now >= one.until) {
      one.then(ready);
    } else {
      waiting_.push_back(std::move(one));
    }
  }
}

}  // namespace capstan::ap
