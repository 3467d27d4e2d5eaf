#include "ap/engine/account_replies.h"

#include <utility>

#include "ap/engine/fates.h"
#include "ap/replica/moment.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_command.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "datatypes/row_name.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kLostMax = 100;  // of one key that is explained

Conflict told(std::uint64_t number, Loss loss, const Names& names) {
  Conflict c;
  c.number = number;
  c.key = std::move(loss.key);
  c.loser_id = names.id(loss.loser.tag.dot);
  // Which delete it was may be forgotten.
  if (loss.winner.tag.dot) c.winner_id = names.id(loss.winner.tag.dot);
  c.loser_value = std::move(loss.loser.value);
  c.winner_value = std::move(loss.winner.value);
  c.loser_deletes = loss.loser.deletes;
  // The label of a misrouted write has no dot, so its cell decodes as deleted.
  c.winner_deletes = loss.winner.deletes && c.winner_value.empty();
  c.loser_wall = loss.loser.tag.stamp.wall();
  c.winner_wall = loss.winner.tag.stamp.wall();
  c.rule = data::added_element(c.key) ? "remove-wins" : "lww";
  if (is_element(c.key)) {
    data::RowName name = data::describe_row(c.key);
    c.collection = std::move(name.key);
    c.type = name.type;
    c.field = std::move(name.field);
  } else if (const std::optional<Moment> expiry = latest_moment(loss.loser)) {
    c.loser_expires_ms = expiry->ms;
  }
  return c;
}

// Decodes a few entries at a time. `visit` returns false to stop.
void each_loss(const Books& books, std::uint64_t after,
               const std::function<bool(std::uint64_t, Loss&&)>& visit) {
  constexpr std::size_t kPageEntries = 64;
  for (;;) {
    auto page = books.losses(after, kPageEntries);
    if (page.empty()) return;
    after = page.back().first;
    for (auto& [number, loss] : page) {
      if (!visit(number, std::move(loss))) return;
    }
  }
}

using IdList = std::vector<std::string>;

void each_ledger_entry(const Books& books, const Table& table, BooksResult& out,
                       const std::function<bool(IdList&, const Dot&)>& visit) {
  bool more = true;
  const auto into = [&](IdList& list) {
    return [&](const Dot& dot) { more = more && (is_beginning(dot) || visit(list, dot)); };
  };
  table.scan(Space::kCell, {}, {}, [&](ByteView key, ByteView bytes) {
    each_fate(key, decode_cell(bytes), [&](const Dot& dot, WriteFate fate) {
      into(fate == WriteFate::kMerged ? out.merged : out.survived)(dot);
    });
    return more;
  });
  books.for_each_collected(into(out.survived));
  books.for_each_expired(into(out.expired));
  books.for_each_superseded(into(out.superseded));
  books.for_each_lost(into(out.lost));
  books.for_each_merged(into(out.merged));
}

}  // namespace

Reply conflicts(const Books& books, const Names& names, const ConflictsRequest& request,
                const RequestLimits& limits) {
  ConflictsResult out;
  out.total = books.total();
  out.dropped = books.dropped();
  RequestBudget budget(limits);
  each_loss(books, request.after, [&](std::uint64_t number, Loss&& loss) {
    if (out.conflicts.size() >= request.limit) return false;
    // The log has its own limit for values, so a page of the default size always fits.
    const std::size_t bytes = 2 * kRowCost + loss.key.size();
    out.conflicts.push_back(told(number, std::move(loss), names));
    return out.conflicts.size() <= ConflictsRequest().limit || budget.hold(bytes);
  });
  return budget.exceeded() ? refused(budget.refusal()) : succeeded(std::move(out));
}

// The ledger stores one bit per write, so the reply is measured before it is built.
Reply books(Replica& replica, const Table& table, const Names& names, const RequestLimits& limits) {
  BooksResult out;
  replica.books().settle_additions();
  std::map<IdList*, std::size_t> counts;
  std::uint64_t bytes = 0;
  Actor actor;
  std::size_t shortest = 0;  // of this actor's IDs, with quotes and a comma
  each_ledger_entry(replica.books(), table, out, [&](IdList& list, const Dot& dot) {
    if (std::exchange(actor, dot.actor) != dot.actor) shortest = names.id({actor, {1}}).size() + 3;
    bytes += shortest;
    for (std::uint64_t rest = dot.sequence.value; rest >= 10; rest /= 10) ++bytes;
    ++counts[&list];
    return bytes <= limits.reply_bytes;
  });
  if (bytes > limits.reply_bytes) {
    return refused(Reason::kLimitExceeded,
                   "refused: the write ledger exceeds the reply limit of " +
                       std::to_string(limits.reply_bytes) +
                       " bytes (--max-reply-bytes). Raise the limit, or use capstan conflicts.");
  }
  for (const auto& [list, count] : counts) list->reserve(count);
  each_ledger_entry(replica.books(), table, out, [&](IdList& list, const Dot& dot) {
    list.push_back(names.id(dot));
    return true;
  });
  return succeeded(std::move(out));
}

EpisodesResult episodes(const std::vector<Episode>& all, const Names& names) {
  EpisodesResult out;
  for (const Episode& each : all) {
    std::vector<std::string> away;
    for (const MemberId member : each.away) away.push_back(names.member(member));
    out.episodes.push_back(
        {each.number, each.began, each.ended, each.settled, std::move(away), each.writes});
  }
  return out;
}

ExplainResult explain(const Replica& replica, const Table& table, const Names& names,
                      const std::string& key) {
  ExplainResult out;
  const auto id_of = [&](const Dot& dot) { return is_beginning(dot) ? "" : names.id(dot); };
  const std::optional<Cell> cell = replica.load(key);
  if (cell && cell->has_register()) {
    const Dot& dot = cell->tag.dot;
    out.parts.push_back(
        {cell->deletes ? "deleted" : "value", cell->value, id_of(dot), cell->tag.stamp.wall()});
  }
  if (cell) {
    for (const CounterSlot& slot : cell->counter.slots()) {
      if (!slot.live()) continue;
      out.parts.push_back(
          {"counted", data::counter_text("0", slot.value(), slot.kind), names.id(slot.dot()), 0});
    }
  }
  const std::optional<Cell> current = replica.load(generation_name(key));
  const std::uint64_t generation = current && current->live() ? std::stoull(current->value) : 0;
  for (const DataType type : kTypesWithoutStreams) {
    const std::uint64_t size = tally_of(table, collection_name(key, type, generation));
    if (size > 0) out.parts.push_back({std::string(name_of(type)), std::to_string(size), "", 0});
  }
  if (const std::optional<Cell> row = replica.load(expiry_name(key))) {
    const Dot content = content_of(cell);
    for (const Sibling& one : row->siblings.all()) {
      if (!one.value) continue;
      const Moment moment = decode_moment(*one.value);
      if (moment.content != content) continue;
      const std::int64_t left = moment.ms - replica.wall() / kMillisecond;
      out.parts.push_back({moment.ms >= kNever ? "stays" : "ends",
                           moment.ms >= kNever ? "" : std::to_string(left / 1000), id_of(one.dot),
                           0});
    }
  }
  each_loss(replica.books(), 0, [&](std::uint64_t number, Loss&& loss) {
    if (key_of_row(loss.key) != key) return true;
    out.lost.push_back(told(number, std::move(loss), names));
    if (out.lost.size() > kLostMax) out.lost.erase(out.lost.begin());
    return true;
  });
  return out;
}

}  // namespace capstan::ap
