#include "tests/sim/data_trace.h"

#include <cctype>
#include <cstdio>
#include <sstream>

#include "ap/engine/engine.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/key_store.h"
#include "ap/replica/moment.h"
#include "datatypes/expiry.h"

namespace capstan::sim {
namespace {

class DataText {
 public:
  template <class... Parts>
  DataText& add(const Parts&... parts) {
    (put(parts), ...);
    return *this;
  }
  std::string text() const { return out_.str(); }

 private:
  static constexpr std::uint64_t kShortId = 10'000, kShortTime = 1'000'000;

  void put(const char* text) { out_ << text; }
  void put(const std::string& bytes) {
    for (const char c : bytes.substr(0, 60)) out_ << (c >= ' ' && c <= '~' ? c : '~');
  }
  void put(std::uint64_t number) { out_ << number; }
  void put(Sequence position) { out_ << position.value; }
  void put(const Actor& actor) {
    out_ << actor.node.value % kShortId << '.' << actor.incarnation % kShortId << ':';
  }
  void put(const Dot& dot) { add(dot.actor, dot.sequence); }
  void put(const LwwTag& tag) {
    add(tag.dot, " @", (tag.stamp.value >> 16) % kShortTime, ".", tag.stamp.value & 0xffff);
  }
  void put(const DotSpans& spans) {
    for (const DotSpan& span : spans) add(" ", span.actor, span.after, "<", span.last);
  }
  void put(const VersionVector& vector) {
    for (const auto& [actor, last] : vector.entries()) add(" ", actor, last);
  }
  void put_deadline(std::int64_t ms) {
    ms >= kNever ? add(" never") : add(" at ", static_cast<std::uint64_t>(ms) % kShortTime);
  }

  void put(const KeyHead& head) {
    for (const KeyHead::Writer& one : head.writers()) {
      add("{", one.actor, one.cleared, "<", one.last);
      if (one.expired) add(" expired ", one.expired);
      if (one.repaired)
        add(one.converted == one.repaired ? " converted " : " repaired ", one.repaired);
      add("}");
    }
    for (const KeyTtl& ttl : head.ttls()) {
      add(" ttl ", ttl.dot).put_deadline(ttl.deadline);
      add(" holds", ttl.held);
      if (ttl.string) add(" of ", ttl.string);
      if (ttl.is_unverified_expiry()) add(" expires", ttl.expires);
    }
  }
  void put(const KeyCell& cell) {
    const KeyRegister& reg = cell.reg;
    if (reg.tag.dot)
      add("=", reg.deletes ? "(deleted)" : reg.value.value_or("(freed)"), " ", reg.tag);
    for (const KeySlot& slot : cell.slots) {
      add(" [", slot.actor, slot.begun, "..", slot.last);
      if (slot.removed) add(" removed ", slot.removed);
      for (const auto& [at, sum] : slot.totals) add(" ", at, "=", sum.text());
      add("]");
    }
  }
  void put(const ap::StoredKey& key) {
    add(key.head(), key.notes().has_old_rows ? " (has rows)" : "");
    key.cells().scan(
        {}, [](const CellSummary& /*all*/) { return true; },
        [this](ByteView element, const KeyCell& cell) {
          add(" | ", std::string(element), cell);
          return true;
        });
  }

  void put(const Counter& counter) {
    for (const CounterSlot& slot : counter.slots()) {
      add(" [", slot.actor, slot.begun, "..", slot.last, " removed ", slot.seen, " sum ",
          slot.value().text(), "]");
    }
  }
  void put(const Moment& ttl) {
    put_deadline(ttl.ms);
    if (ttl.content) add(" of ", ttl.content);
    if (ttl.seen) add(" seen", ttl.seen->entries());
    if (ttl.expired) add(" expired", ttl.expired->entries());
  }
  void put(const ap::ExpiryMark& mark) {
    put_deadline(mark.ms);
    add(" seen", mark.seen.entries(), " hides ", mark.hides, mark.counts);
    if (mark.restores) add(" restores ", mark.restores);
    add(mark.unanswered ? " unanswered" : "", mark.unsent ? " unsent" : "");
  }
  void put(const std::pair<ByteView, ap::Cell>& row) {
    const auto& [name, cell] = row;
    if (cell.has_register()) add("=", cell.deletes ? "(deleted)" : cell.value, " ", cell.tag);
    put(cell.counter);
    for (const Sibling& one : cell.siblings.all()) {
      add(" (", one.dot);
      if (one.value && is_expiry(name)) put(ap::decode_moment(*one.value));
      if (one.value && ap::takes_marks(name)) add(" mark", ap::decode_mark(*one.value));
      add(one.value ? ")" : " deleted)");
    }
  }

  std::ostringstream out_;
};

}  // namespace

std::optional<std::string>& DataTrace::selected() {
  static std::optional<std::string> part;
  return part;
}

void DataTrace::turned(SimNode& node, Micros now) {
  if (!selected() || node.machine() == nullptr) return;
  Texts texts;
  for (const node::ReplicationGroup& group : node.machine()->groups().all()) {
    if (group.retired || group.ap() == nullptr) continue;
    if (group.ap()->busy()) return;
    const Table& table = group.ap()->table();
    const auto note = [&](const char* kind, ByteView name, const auto& contents) {
      texts[DataText().add(group.id.value, kind, std::string(name)).text()] +=
          DataText().add(contents).text();
    };
    table.scan(Space::kCell, {}, {}, [&](ByteView name, ByteView row) {
      if (name.contains(*selected())) note(" row ", name, std::pair(name, ap::decode_cell(row)));
      return true;
    });
    ap::scan_heads(table, {}, {}, [&](ByteView name, ByteView row) {
      if (name.contains(*selected())) note(" ", name, ap::StoredKey(ap::KeyRows(table), name, row));
      return true;
    });
  }
  const auto print = [&](const std::string& name, const std::string& text) {
    std::printf("%10.3f ms  %s/%s  %s\n", static_cast<double>(now) / kMillisecond,
                node.name().c_str(), name.c_str(), text.c_str());
  };
  Texts& printed = printed_[node.number()];
  for (const auto& [name, text] : printed) {
    if (!texts.contains(name)) print(name, "(absent)");
  }
  for (const auto& [name, text] : texts) {
    if (printed[name] != text) print(name, text);
  }
  printed = std::move(texts);
}

}  // namespace capstan::sim
