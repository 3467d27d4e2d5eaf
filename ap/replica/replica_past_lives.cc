// Lives that are over need not be said with every write (ap/replica/past_lives.h).
#include <algorithm>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/replica/replica.h"
#include "ap/wire/mutants.h"

namespace capstan::ap {

// As far as is known here. What a present life writes is later than all that was forgotten without
// it (replica_exposed.cc).
bool Replica::is_over(const Actor& actor) const {
  return actor != actor_ && std::ranges::none_of(peers_, [&](const auto& entry) {
           return entry.second.actor == actor;
         });
}

// What everybody has of lives that are over. While somebody has not been heard, who writes now is
// not known.
void Replica::list_past_lives() {
  const auto heard = [](const auto& entry) { return entry.second.heard; };
  if (!std::ranges::all_of(peers_, heard)) return;
  VersionVector list;
  for (const auto& [actor, sequence] : trimmed_.entries()) {
    if (is_over(actor) && vector_.of(actor) == sequence) list.raise(actor, sequence);
  }
  if (past_lives_.learn(list)) {
    log_record(RecordType::kMark, mark_past_lives(list), nullptr);
  }
}

// What a batch builds on that begins now: all that is known here, less what has a name that all
// peers know.
void Replica::put_deps(Delta& delta) const {
  const auto knows = [this](const auto& entry) {
    return entry.second.past_lives == past_lives_.name();
  };
  const VersionVector* named = past_lives_.find(past_lives_.name());
  if (named != nullptr && std::ranges::all_of(peers_, knows) && vector_.covers(*named)) {
    delta.past_lives = past_lives_.name();
  } else {
    named = nullptr;
  }
  for (const auto& [actor, sequence] : vector_.entries()) {
    if (actor == actor_ || (named != nullptr && named->of(actor) == sequence)) continue;
    delta.deps.raise(actor, sequence);
  }
}

// To one who knows the name.
void Replica::name_past_lives(Beat& beat) const {
  const VersionVector* list = past_lives_.find(beat.past_lives);
  if (list == nullptr || !beat.vector.covers(*list)) return;
  VersionVector rest;
  for (const auto& [actor, sequence] : beat.vector.entries()) {
    if (list->of(actor) != sequence) rest.raise(actor, sequence);
  }
  beat.vector = std::move(rest);
  beat.names_more = true;
}

bool Replica::add_past_lives(Beat& beat) const {
  if (!std::exchange(beat.names_more, false)) return true;
  const VersionVector* list = past_lives_.find(beat.past_lives);
  if (list != nullptr) beat.vector.join(*list);
  return list != nullptr;
}

// False: the name is not known here. Who sent it will hear so; what it has written is pulled.
bool Replica::add_past_lives(Delta& delta) const {
  const std::uint64_t name = std::exchange(delta.past_lives, 0);
  if (name == 0 || mutants::past_forgotten) return true;
  const VersionVector* list = past_lives_.find(name);
  if (list != nullptr) delta.deps.join(*list);
  return list != nullptr;
}

}  // namespace capstan::ap
