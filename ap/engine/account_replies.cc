#include "ap/engine/account_replies.h"

#include <utility>

#include "ap/engine/fates.h"
#include "ap/engine/ledger_stream.h"
#include "ap/replica/expiry_mark.h"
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
  names.annotate(loss);
  return conflict_of(number, std::move(loss));
}

// Decodes a few entries at a time. `visit` returns false to stop.
void each_loss(const Books& books, std::uint64_t after,
               const std::function<bool(std::uint64_t, Loss&&)>& visit) {
  constexpr std::size_t kPageEntries = 64;
  for (;;) {
    auto page = books.log().losses(after, kPageEntries);
    if (page.empty()) return;
    after = page.back().first;
    for (auto& [number, loss] : page) {
      if (!visit(number, std::move(loss))) return;
    }
  }
}

}  // namespace

Conflict conflict_of(std::uint64_t number, Loss loss) {
  const auto id_of = [](const Loss::Side& side) {
    const Dot& dot = side.tag.dot;
    if (!dot) return std::string();
    return to_text(dot, side.member.empty() ? Names::hex(dot.actor.node.value) : side.member);
  };
  Conflict c;
  c.number = number;
  c.key = std::move(loss.key);
  c.loser_id = id_of(loss.loser);
  c.winner_id = id_of(loss.winner);
  c.loser_value = std::move(loss.loser.value);
  c.winner_value = std::move(loss.winner.value);
  c.loser_deletes = loss.loser.deletes;
  c.winner_deletes = loss.winner.deletes;
  c.loser_wall = loss.loser.tag.stamp.wall();
  c.winner_wall = loss.winner.tag.stamp.wall();
  c.rule = data::added_element(c.key) ? "remove-wins" : "lww";
  c.loser_expires_ms = loss.expires_ms;
  if (is_element(c.key)) {
    data::RowName name = data::describe_row(c.key);
    c.collection = std::move(name.key);
    c.type = name.type;
    c.field = std::move(name.field);
  }
  return c;
}

Reply conflicts(const Books& books, const Names& names, const ConflictsRequest& request,
                const RequestLimits& limits) {
  ConflictsResult out;
  out.total = books.log().total();
  out.dropped = books.log().dropped();
  if (request.after == 0) {
    for (const auto& [key, first, second] : books.conditions().latest()) {
      out.conditions.push_back({key, names.id(first), names.id(second)});
    }
  }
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

Reply books(Replica& replica, const Table& table, const Names& names, bool may_stream,
            const std::shared_ptr<std::size_t>& held_bytes, const RequestLimits& limits) {
  if (*held_bytes > limits.reply_bytes) {
    return refused(
        Reason::kOverloaded,
        "refused: unread copies of the write ledger exceed --max-reply-bytes. Retry when "
        "other clients have read theirs.");
  }
  auto ledger = std::make_shared<LedgerStream>(replica.books(), table, names, held_bytes);
  if (!may_stream || ledger->is_short()) return succeeded(ledger->whole());
  Reply out;
  out.range = std::move(ledger);
  return out;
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
  const auto load = [&](const std::string& row) {
    return table.get(Space::kCell, row).transform(decode_cell);
  };
  const std::optional<Cell> cell = load(key).transform(without_marks);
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
  const std::optional<Cell> current = load(generation_name(key));
  const std::uint64_t generation = current && current->live() ? std::stoull(current->value) : 0;
  for (const DataType type : kTypesWithoutStreams) {
    const std::uint64_t size = tally_of(table, collection_name(key, type, generation));
    if (size > 0) out.parts.push_back({std::string(name_of(type)), std::to_string(size), "", 0});
  }
  if (const std::optional<Cell> row = load(expiry_name(key))) {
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
