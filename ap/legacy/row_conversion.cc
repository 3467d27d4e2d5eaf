// Converts the rows of cluster versions 1 to 4 into keys while the replica serves clients. Each
// replica converts its own store, so a partition delays nothing.
//
//     rows ── begin(), logged ──► converting ── step() ... ──► keys
//
// After begin() no row changes, and the replica exchanges only keys. A read builds an unconverted
// key from its rows (ap/legacy/legacy_key.h). The first change of the key, or else step(), stores
// that result and erases the rows. This is not logged, because it gives the same result after a
// crash. A large key moves in several steps, and its head comes first.
//
// Replicas can convert a pending key differently. A replica therefore publishes such a key with a
// write that makes its peers fetch it whole. Each peer then does the same, once. All end with the
// join of their results. A sync must not carry a result without that write, so a replica converts
// the keys of its change index first, and serves no sync while it owes such a write.
//
// Invariant: a key has either rows, or a head, or a head with KeyNotes::has_old_rows.
//
// The rows of a conversion in kKeySpace (notation: core/util/coding.h):
//
//   'c'        u8 rows remain, vector of the writes at the beginning
//   'o', key   the key has yet to be published; the value is the TTL of a lease in seconds, or
//   empty
#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/legacy/legacy.h"
#include "ap/legacy/legacy_key.h"
#include "ap/wire/packed.h"
#include "core/storage/memory_base.h"
#include "core/util/check.h"
#include "core/util/concat.h"

namespace capstan::ap::legacy {
namespace {

constexpr ByteView kConversionRow = "c", kUnpublishedPrefix = "o", kUnpublishedEnd = "p";
constexpr std::size_t kRowsPerStep = 1024;  // they take a few milliseconds
constexpr std::size_t kRowsPerKey = 3;      // the cost of opening and saving a key
constexpr std::size_t kRowsPerRead = 128;   // a larger key is converted before it is read

struct ConversionState {
  bool has_rows = false;
  VersionVector known;
};

std::optional<ConversionState> stored_state(const Table& table) {
  const std::optional<std::string> row = table.get(kKeySpace, kConversionRow);
  if (!row) return std::nullopt;
  Reader in(*row);
  ConversionState state{in.u8() != 0, read_vector(in)};
  CAPSTAN_ASSERT(in.done());  // the backend has verified the checksum
  return state;
}

void store_state(Table& table, const ConversionState& state) {
  std::string row;
  put_u8(row, state.has_rows ? 1 : 0);
  put_vector(row, state.known);
  table.put(kKeySpace, kConversionRow, row);
}

// The TTL of a lease whose grant comes from a row.
std::optional<std::string> converted_grant(const StoredKey& key) {
  std::optional<std::string> granted;
  if (!is_lease(key.name())) return granted;
  key.cells().each(place_of(key.name()).element, key.head().visible(),
                   [&](ByteView, const KeyCell& cell) { return !(granted = cell.reg.value); });
  return granted;
}

struct Loaded {
  RowKey::Rows rows;
  bool is_pending = false;
};

// Adds the next rows to a key that is absent or has old rows.
Loaded load_rows(const Table& table, const VersionVector& known, StoredKey& key,
                 std::size_t limit) {
  RowKey rows(table, std::string(key.name()), &known);
  Loaded loaded;
  if (key.is_empty()) {
    RowKey::Survey survey = rows.survey();
    loaded.is_pending = survey.is_pending;
    key.notes().changed = survey.changed;
    key.rules().load_head(std::move(survey.head), std::move(survey.freed));
  }
  loaded.rows = rows.first_rows(limit);
  rows.load(loaded.rows, key.head().retained(), key.rules());
  key.notes().has_old_rows = !loaded.rows.is_last;
  if (loaded.rows.is_last && key.cells().get(kOwnCell).exists(key.head().visible())) {
    const Cell& own = *rows.own_row();
    key.notes().create = own.create;
    key.notes().mod = own.mod;
    key.notes().version = own.version;
  }
  return loaded;
}

class RowConversion final : public Conversion, private KeyStore::Unconverted {
 public:
  RowConversion(Table& table, CausalState& causal, CellStore& cells, KeyStore& keys,
                LocalWriter& writer, KeyEditor& editor)
      : table_(table),
        causal_(causal),
        cells_(cells),
        keys_(keys),
        writer_(writer),
        editor_(editor) {}

  void load() override;
  void begin() override;

  bool is_running() const override { return keys_.has_rows() || has_unpublished_; }
  std::uint64_t converted_rows() const override { return converted_rows_; }
  bool step(bool may_write) override;
  bool is_ready(const KeyBounds& bounds) override;

 private:
  void convert(ByteView key) override { move_rows(std::string(key), SIZE_MAX); }
  void merged(const StoredKey& key, const KeyArrival& arrival) override;
  bool has_unpublished_keys() const override {
    return (has_unpublished_ || !indexed_.empty()) && !key_mutants::unpublished_key_served;
  }

  void index_by_key();
  // Returns the number of rows, which is `limit` unless the key is complete.
  std::size_t move_rows(const std::string& key, std::size_t limit);
  void convert_some();
  void publish_later(ByteView key, ByteView granted = {});
  void keep_grant(const std::string& lease, const std::string& granted);
  void publish_some();
  bool has_published(const KeyHead& head) const;

  Table& table_;
  CausalState& causal_;
  CellStore& cells_;
  KeyStore& keys_;
  LocalWriter& writer_;
  KeyEditor& editor_;

  VersionVector known_;  // at begin()
  std::string next_row_;
  std::set<std::string> wanted_;   // large keys
  std::set<std::string> indexed_;  // the keys that a sync other than a full one can send
  std::uint64_t converted_rows_ = 0;
  bool has_unpublished_ = false;
};

}  // namespace

std::unique_ptr<Conversion> make_conversion(Table& table, CausalState& causal, CellStore& cells,
                                            KeyStore& keys, LocalWriter& writer,
                                            KeyEditor& editor) {
  return std::make_unique<RowConversion>(table, causal, cells, keys, writer, editor);
}

void each_key_or_rows(const Table& table, ByteView from, ByteView to,
                      const std::function<bool(const StoredKey&)>& visit) {
  std::optional<std::string> head;
  const auto find_head = [&](ByteView first) {
    head.reset();
    scan_heads(table, first, to, [&](ByteView name, ByteView) { return !(head = name); });
  };
  find_head(from);
  for (RowKeyNames rows(table, from, to); head || rows.peek() != nullptr;) {
    const bool is_head = head && (rows.peek() == nullptr || *head <= *rows.peek());
    const std::string name = is_head ? *head : *rows.peek();
    const std::unique_ptr<const StoredKey> key = read_stored_key(KeyRows(table), name);
    if (!key->is_empty() && !visit(*key)) return;
    if (rows.peek() != nullptr && *rows.peek() == name) rows.pop();
    if (is_head) find_head(name + '\0');
  }
}

bool has_unconverted_rows(const Table& table) {
  return stored_state(table).value_or(ConversionState()).has_rows;
}

void add_unconverted_rows(const Table& table, StoredKey& key) {
  if (!key.is_empty() && !key.notes().has_old_rows) return;
  const std::optional<ConversionState> state = stored_state(table);
  if (!state || !state->has_rows) return;
  key.notes().has_old_rows = !load_rows(table, state->known, key, SIZE_MAX).rows.rows.empty();
  key.notes().has_score_tree = false;
}

void read_as_keys(Table& table, const VersionVector& known) { store_state(table, {true, known}); }

std::pair<std::string, KeyState> salvaged_key(const std::string& row, const Cell& cell,
                                              const std::optional<Cell>& expiry) {
  const MemoryBase nothing;
  Table table(nothing);
  std::string name = key_for_row(row);
  if (expiry) table.put(Space::kCell, expiry_name(name), encode_cell(*expiry));
  table.put(Space::kCell, row, encode_cell(cell));
  RowKey rows(table, name, nullptr);
  KeyState state{rows.survey().head, {}};
  KeyUpkeep upkeep;
  rows.load(rows.first_rows(SIZE_MAX), state.head.retained(), {state.head, state.cells, upkeep});
  return {std::move(name), std::move(state)};
}

// A replica that never had rows can hold the result of another one, so it answers publications too.
void RowConversion::load() {
  const ConversionState state = stored_state(table_).value_or(ConversionState());
  known_ = state.known;
  keys_.set_unconverted(*this, state.has_rows);
  if (state.has_rows) index_by_key();
  table_.scan(kKeySpace, kUnpublishedPrefix, kUnpublishedEnd, [this](ByteView, ByteView) {
    has_unpublished_ = true;
    return false;
  });
}

// A key has one bucket, and its rows had many. A write that only a bucket has seen therefore makes
// its key pending.
void RowConversion::begin() {
  CAPSTAN_ASSERT(!keys_.is_active() && !writer_.has_batch());
  const bool is_empty = causal_.joined_vector().empty();
  causal_.forget_ahead();
  keys_.activate();
  cells_.books().log().tell_elements_apart();
  if (is_empty) return;
  store_state(table_, {true, causal_.vector()});
  // The digests of the two layouts differ, so a write to a name without data tells the vectors
  // apart.
  publish_later(collection_name({}, DataType::kLease));
  load();
}

void RowConversion::index_by_key() {
  if (key_mutants::index_keeps_rows) return;
  cells_.rename_index([this](const std::string& row) -> std::optional<std::string> {
    if (is_about_users(row)) return std::nullopt;
    return *indexed_.insert(key_for_row(row)).first;
  });
}

std::size_t RowConversion::move_rows(const std::string& key, std::size_t limit) {
  KeyEdit edit(keys_, key, {KeyEdit::Source::kConversion});
  CAPSTAN_ASSERT(edit.key().is_empty() || edit.key().notes().has_old_rows);
  const Loaded loaded = load_rows(table_, known_, edit.key(), limit);
  edit.commit();
  if (KeyObserver* observer = editor_.observer()) observer->converted(key);
  if (keys_.is_trial()) return 0;
  if (loaded.is_pending && !key_mutants::pending_key_unpublished) publish_later(key);
  converted_rows_ += loaded.rows.rows.size();
  cells_.erase_converted(loaded.rows.rows);
  for (const auto& [row, cell] : loaded.rows.rows) {
    // No cell will tell the status of these writes.
    for (const Sibling& one : cell.siblings.all()) cells_.books().merged(one.dot);
  }
  if (loaded.rows.is_last) {
    wanted_.erase(key);
    indexed_.erase(key);
  }
  return loaded.rows.is_last ? std::min(loaded.rows.rows.size(), limit - 1) : limit;
}

void RowConversion::convert_some() {
  for (std::size_t left = kRowsPerStep; left > 0;) {
    std::optional<std::string> row;
    const auto take = [&](ByteView name, ByteView) {
      if (!is_about_users(name)) row = name;
      return !row;
    };
    const std::set<std::string>& urgent = wanted_.empty() ? indexed_ : wanted_;
    if (urgent.empty()) table_.scan(Space::kCell, next_row_, {}, take);
    if (urgent.empty() && !row) {
      store_state(table_, {false, known_});
      return keys_.set_unconverted(*this, false);
    }
    const std::string key = row ? key_for_row(*row) : *urgent.begin();
    if (row) next_row_ = *std::move(row);
    left -= std::min(left, move_rows(key, kRowsPerStep) + kRowsPerKey);
  }
}

bool RowConversion::is_ready(const KeyBounds& bounds) {
  if (!keys_.has_rows() || !bounds.single || is_element(bounds.from) || bounds.from.empty()) {
    return true;
  }
  if (wanted_.contains(bounds.from)) return false;
  std::size_t rows = 0;
  table_.scan(Space::kCell, collections_from(bounds.from), collections_from(bounds.from + '\0'),
              [&](ByteView, ByteView) { return ++rows <= kRowsPerRead; });
  if (rows <= kRowsPerRead) return true;
  wanted_.insert(bounds.from);
  return false;
}

bool RowConversion::has_published(const KeyHead& head) const {
  return std::ranges::any_of(head.writers(), [&](const KeyHead::Writer& one) {
    return one.converted && one.actor.node == causal_.node();
  });
}

void RowConversion::publish_later(ByteView key, ByteView granted) {
  const std::string row = concat(kUnpublishedPrefix, key);
  if (!granted.empty() || !table_.get(kKeySpace, row)) table_.put(kKeySpace, row, granted);
  has_unpublished_ = true;
}

void RowConversion::merged(const StoredKey& key, const KeyArrival& arrival) {
  const auto is_new = [&](const KeyHead::Writer& one) {
    return one.converted && !arrival.we_saw.covers({one.actor, one.converted});
  };
  if (std::ranges::any_of(arrival.state.head.writers(), is_new) && !has_published(key.head()) &&
      !key_mutants::publication_unanswered) {
    publish_later(key.name());
  }
  const std::optional<std::string> granted = converted_grant(key);
  const auto is_grant = [](const auto& cell) { return cell.second.reg.is_value(); };
  if (granted && (arrival.state.part || std::ranges::any_of(arrival.state.cells, is_grant))) {
    publish_later(key.name(), *granted);
  }
}

// In rows, a second grant of an ID has replaced the first one. It can have expired although the
// first one is kept alive.
void RowConversion::keep_grant(const std::string& lease, const std::string& granted) {
  const std::string element = place_of(lease).element;
  std::shared_ptr<const StoredKey> key = keys_.read(lease);
  const KeyView view = key->view(keys_.clock());
  if (key->cells().count(element.front(), view.visible()) > 0 ||
      view.deadline() == KeyTtl::kNoDeadline || key_mutants::replaced_grant_lost) {
    return;
  }
  const std::int64_t deadline = view.deadline(), id = view.lease();
  key.reset();
  editor_.add(lease, element + granted, 0, CounterKind::kInteger);
  editor_.renew(lease, deadline, id);
}

// A large key that is half converted waits for its last step.
void RowConversion::publish_some() {
  constexpr std::size_t kKeysPerStep = kRowsPerStep / kRowsPerKey;
  std::vector<std::pair<std::string, std::string>> keys;
  table_.scan(kKeySpace, kUnpublishedPrefix, kUnpublishedEnd, [&](ByteView row, ByteView granted) {
    keys.emplace_back(row.substr(kUnpublishedPrefix.size()), granted);
    return keys.size() < kKeysPerStep;
  });
  has_unpublished_ = keys.size() == kKeysPerStep;
  for (const auto& [key, granted] : keys) {
    const StoredKey stored(KeyRows(std::as_const(table_)), key);
    has_unpublished_ |= stored.notes().has_old_rows;
    if (stored.notes().has_old_rows) continue;
    if (!has_published(stored.head())) editor_.publish_conversion(key);
    if (!granted.empty()) keep_grant(key, granted);
    table_.erase(kKeySpace, concat(kUnpublishedPrefix, key));
    writer_.close_batch_if_large();
  }
}

bool RowConversion::step(bool may_write) {
  if (keys_.has_rows()) convert_some();
  if (has_unpublished_ && may_write) publish_some();
  return is_running();
}

}  // namespace capstan::ap::legacy
