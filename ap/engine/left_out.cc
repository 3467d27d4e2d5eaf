#include "ap/engine/left_out.h"

#include <cstdint>
#include <utility>

#include "ap/replica/expiry_mark.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

// Cluster version 1 has only 64-bit increments, so a sum of narrow slots is reported in parts.
void report_increment(Amount amount, bool narrow_slots, std::vector<Orphan>& orphans) {
  while (narrow_slots && !amount.narrow()) {
    const std::int64_t part = amount.text().starts_with('-') ? INT64_MIN : INT64_MAX;
    orphans.push_back({.member = {}, .added = part});
    amount = amount - part;
  }
  Orphan& last = orphans.emplace_back();
  last.added = amount.narrow();
  if (!last.added) last.added_decimal = amount.text();
}

}  // namespace

std::string outline_of(const Cell& cell) {
  Cell outline;
  outline.tag = cell.tag;
  outline.deletes = cell.deletes;
  outline.counter = cell.visible_counter();
  if (cell.marked && !cell.live() && (has_hidden_register(cell) || cell.counter.live())) {
    outline.version = kOutlineExpired;
  }
  return encode_cell(outline);
}

bool is_key_expiry(ByteView name) {
  return is_expiry(name) && !is_element(name.substr(expiry_set().size()));
}

bool is_beyond(const Cell& cell, const VersionVector& cut) {
  bool any = false;
  cell.each_dot([&](const Dot& dot) { any = any || !cut.covers(dot); });
  return any;
}

Beyond beyond(const Cell& ours, const std::optional<std::string>& outline,
              const VersionVector& cut) {
  Beyond out;
  if (!is_beyond(ours, cut)) return out;
  const bool fresh = ours.has_register() && !cut.covers(ours.tag.dot);
  Cell theirs;
  if (outline) {
    theirs = decode_cell(*outline);
  } else if (!fresh) {
    theirs.tag = ours.tag;
    theirs.deletes = ours.deletes;
  }
  if (outline || !fresh || ours.version == 1) out.was_there = theirs.live();
  Cell both = theirs;
  both.counter.merge(ours.counter);
  const auto tell = [&](bool gone, std::string value) {
    out.orphans.push_back(
        {.member = {}, .value = gone ? std::nullopt : std::optional(std::move(value))});
  };
  if (fresh && ours.tag > theirs.tag) {
    both.tag = ours.tag;
    both.deletes = ours.deletes;
    both.value = ours.value;
    tell(!both.live(), text_of(both));
  } else {
    const bool told = theirs.tag == ours.tag || theirs.siblings.find(ours.tag.dot) != nullptr;
    if (fresh && !told) {
      out.outdone = true;
      tell(ours.deletes, ours.value);
      both.siblings.take({ours.tag.dot, std::nullopt});
    }
    const Amount added = both.counter.value() - theirs.counter.value();
    if (both.live() && added != 0) {
      report_increment(added, both.counter.is_narrow() && theirs.counter.is_narrow(), out.orphans);
    } else if (both.live() != theirs.live()) {
      tell(!both.live(), text_of(both));
    }
  }
  both.value.clear();
  std::string grown = encode_cell(both);
  if (grown != encode_cell(theirs)) out.outline = std::move(grown);
  return out;
}

}  // namespace capstan::ap
