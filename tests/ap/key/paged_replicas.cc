#include "tests/ap/key/paged_replicas.h"

#include <algorithm>
#include <array>
#include <optional>
#include <vector>

#include "core/util/random.h"

namespace capstan::ap::test {

PagedReplicas::PagedReplicas(std::size_t replicas, std::size_t page_bytes)
    : replicas_(replicas), page_bytes_(page_bytes) {
  for (std::size_t at = 0; at < replicas; ++at) replicas_[at].actor = {{at + 1}, 1};
}

Dot PagedReplicas::next_dot(std::size_t at) const {
  return {replicas_[at].actor, next(replicas_[at].vector.of(replicas_[at].actor))};
}

void PagedReplicas::expect(bool holds, const char* otherwise) {
  if (!holds && failure.empty()) failure = otherwise;
}

void PagedReplicas::run(std::size_t at,
                        const std::function<void(KeyCommand&, const KeyView&)>& command) {
  Replica& one = replicas_[at];
  StoredKey stored = open(at);
  const Dot expiry = next_dot(at), dot{one.actor, next(expiry.sequence)};
  const key_test::MemoryKey before = one.memory;
  stamp_ += 16;
  for (ReplicatedKey key : {one.memory.open(), stored.rules()}) {
    key.settle(expiry, {now, now});
    KeyCommand write(key, {{stamp_}, dot});
    command(write, before.view({now, now}));
    const Result<KeyState> sent = unpack_key(pack_key(write.changes()));
    expect(sent && *sent == key_test::delta_of(write.changes()), "a delta has changed on its way");
  }
  one.vector.raise(dot.actor, dot.sequence);
  save_and_compare(at, stored);
}

void PagedReplicas::sync(std::size_t from, std::size_t to) {
  const Replica& sender = replicas_[from];
  Replica& one = replicas_[to];
  if (one.vector.covers(sender.vector)) return;
  const StoredKey theirs = open(from);
  StoredKey stored = open(to);
  const Dot dot = next_dot(to);
  const auto receive = [&](const KeyState& state) {
    const Result<KeyState> sent = unpack_key(pack_key(state));
    expect(sent && *sent == state, "a message has changed on its way");
    const ReplicatedKey::Arrival arrival{state, sender.vector, one.vector};
    const auto expected = one.memory.open().receive(arrival, dot, {now, now});
    const auto actual = stored.rules().receive(arrival, dot, {now, now});
    expect(expected && actual ? expected->losses == actual->losses : !expected && !actual,
           "the receipts differ");
    return expected;
  };
  const KeyState delta = key_delta(theirs.head(), theirs.cells(), one.vector);
  expect(delta == sender.memory.delta_for(one.vector), "the deltas differ");
  auto receipt = one.vector.covers(sender.trimmed) ? receive(delta) : std::nullopt;
  if (!receipt) receipt = receive(whole_key(theirs.head(), theirs.cells()));
  one.vector.join(sender.vector);
  if (receipt && receipt->wrote) one.vector.raise(dot.actor, dot.sequence);
  save_and_compare(to, stored);
}

void PagedReplicas::free_values(std::size_t at, std::size_t cells_per_step) {
  ReplicatedKey::Sweep at_once, in_steps{cells_per_step};
  replicas_[at].memory.open().free_values(at_once);
  do {
    StoredKey stored = open(at);
    stored.rules().free_values(in_steps);
    stored.save();
  } while (in_steps.next);
  compare(at, open(at));
}

void PagedReplicas::collect(std::size_t at, std::size_t cells_per_step) {
  Replica& one = replicas_[at];
  VersionVector stable = one.vector;
  for (const Replica& member : replicas_) {
    stable.meet(one.vector.covers(member.vector) ? member.vector : one.trimmed);
  }
  one.trimmed.join(stable);
  const Dot dot = next_dot(at);
  ReplicatedKey::Sweep at_once, in_steps{cells_per_step};
  const VersionVector received = one.vector;
  if (one.memory.open().collect(received, stable, dot, at_once)) {
    one.vector.raise(dot.actor, dot.sequence);
  }
  do {
    StoredKey stored = open(at);
    stored.rules().collect(received, stable, dot, in_steps);
    stored.save();
  } while (in_steps.next);
  compare(at, open(at));
}

void PagedReplicas::finish() {
  const auto heal = [&] {
    for (std::size_t n = 0; n < 3 * replicas_.size() * replicas_.size(); ++n) {
      sync(n % replicas_.size(), n / replicas_.size() % replicas_.size());
    }
  };
  heal();
  run(0, [](KeyCommand& write, const KeyView& /*before*/) { write.clear(); });
  for (std::size_t at = 0; at < replicas_.size(); ++at) {
    heal();
    collect(at, 7);
    expect(rows_of(at) == 0, "a collected key has left a row");
  }
}

void PagedReplicas::save_and_compare(std::size_t at, StoredKey& stored) {
  compare(at, stored);
  stored.save();
  compare(at, open(at));
  pages_max = std::max(pages_max, rows_of(at));
}

void PagedReplicas::compare(std::size_t at, const StoredKey& stored) {
  const key_test::MemoryKey& memory = replicas_[at].memory;
  expect(whole_key(stored.head(), stored.cells()) == memory.state, "the states differ");
  expect(stored.upkeep() == memory.upkeep, "the local states differ");
  CellSummary widened = stored.cells().summary();
  widened.add(memory.state.cells.summary());
  expect(widened == stored.cells().summary(), "the summary is too narrow");
  const DotSpans visible = stored.view({now, now}).visible();
  std::vector<std::string> shown;
  for (const auto& [element, cell] : memory.state.cells) {
    if (cell.exists(visible)) shown.push_back(element);
  }
  expect(stored.cells().count(visible) == shown.size(), "the counts differ");
  for (std::size_t rank = stamp_ % 5; rank < shown.size() && failure.empty(); rank += 11) {
    expect(stored.cells().rank(shown[rank], visible) == rank, "the ranks differ");
    expect(stored.cells().element_at(rank, visible) == shown[rank], "the elements differ");
  }
  for (std::size_t other = 0; other < replicas_.size(); ++other) {
    if (other == at || replicas_[other].vector != replicas_[at].vector) continue;
    expect(stored.digest() == open(other).digest(), "equal vectors have different digests");
  }
}

std::size_t PagedReplicas::rows_of(std::size_t at) const {
  std::size_t rows = 0;
  replicas_[at].table.scan(Space::kCell, {}, {}, [&](ByteView, ByteView) { return ++rows > 0; });
  return rows;
}

std::string run_paged_history(std::uint64_t seed, std::size_t* pages_max) {
  Rng rng(seed);
  PagedReplicas replicas(3, std::array{1uz, 100uz, 300uz, StoredKey::kPageBytes}[seed % 4]);
  const std::uint64_t elements = 1 + rng.below(150);
  const auto command = [&](Rng draw, KeyCommand& write, const KeyView& before) {
    const bool clears = draw.chance(0.04);
    if (clears) write.clear();
    for (std::uint64_t left = draw.below(draw.chance(0.2) ? 40 : 3); left > 0; --left) {
      const std::uint64_t number = draw.below(elements);
      const std::string element = number == 0 ? "" : std::to_string(number * number);
      const std::uint64_t choice = draw.below(5);
      if (choice < 2)
        write.put(element, std::string(draw.below(draw.chance(0.02) ? 2000 : 9), 'v'));
      if (choice == 2) write.add(element, static_cast<std::int64_t>(draw.below(3)));
      if (choice == 3) write.add(element, Amount::parse("0.5").value_or(0), CounterKind::kFloat);
      if (choice == 4 && !clears && before.read(element).exists()) write.remove(element);
    }
    if (draw.chance(0.3)) write.renew(replicas.now + 1 + static_cast<std::int64_t>(draw.below(5)));
  };
  for (int step = 0; step < 120 && replicas.failure.empty(); ++step) {
    const std::size_t at = rng.below(3), choice = rng.below(20);
    if (choice < 7) {
      const Rng draw(rng.next());
      replicas.run(at, [&](KeyCommand& write, const KeyView& view) { command(draw, write, view); });
    } else if (choice < 15) {
      replicas.sync(rng.below(3), at);
    } else if (choice < 17) {
      ++replicas.now;
    } else if (choice < 18) {
      replicas.free_values(at, 1 + rng.below(30));
    } else {
      replicas.collect(at, 1 + rng.below(30));
    }
  }
  replicas.finish();
  *pages_max = std::max(*pages_max, replicas.pages_max);
  return replicas.failure;
}

// The fields of three writes share each page. The renewal has seen only the first.
std::string renewal_restores_part_of_a_page() {
  PagedReplicas replicas(2, 200);
  const auto put_fields = [&](const std::string& suffix, std::int64_t deadline) {
    replicas.run(0, [&](KeyCommand& write, const KeyView& /*before*/) {
      for (int n = 0; n < 50; ++n) write.put(std::to_string(n) + suffix, "v");
      write.renew(deadline);
    });
  };
  put_fields("renewed", 2);
  replicas.sync(0, 1);
  replicas.run(1, [](KeyCommand& write, const KeyView& /*before*/) { write.renew(9); });
  put_fields("expired", 2);
  replicas.now = 2;
  put_fields("new", 9);
  replicas.sync(1, 0);
  replicas.run(1, [](KeyCommand& write, const KeyView& /*before*/) { write.clear(); });
  replicas.sync(1, 0);
  replicas.finish();
  return replicas.failure;
}

}  // namespace capstan::ap::test
