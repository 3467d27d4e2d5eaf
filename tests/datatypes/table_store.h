// A DataStore that keeps its rows in Space::kNow of a table, without revisions or expiry.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/util/check.h"
#include "datatypes/data_command.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan::test {

class TableStore final : public EngineStore {
 public:
  DataResult run(std::vector<std::string> args) { return run_data(*this, {std::move(args)}); }
  void request_indexes() const {
    rows.scan(Space::kTally, kElementArea, {}, [this](ByteView collection, ByteView) {
      rows.request_index(collection);
      return true;
    });
  }
  void build_indexes() {
    request_indexes();
    while (builder.step()) {
    }
  }
  void checkpoint() {
    const Status committed = base.commit(*rows.freeze());
    CAPSTAN_ASSERT(committed.has_value());
    rows.thaw_done();
  }

  std::optional<std::string> get(const std::string& name) const override {
    return rows.get(Space::kNow, name);
  }
  void put(const std::string& name, std::string value) override {
    if (is_element(name)) element_changed(rows, name, get(name), value);
    rows.put(Space::kNow, name, value);
  }
  void add(const std::string& name, std::int64_t by) override {
    put(name, sum_text(get(name).value_or("0"), by));
  }
  void keep(const std::string& name) override { put(name, ""); }
  void erase(const std::string& name) override {
    if (is_element(name)) element_changed(rows, name, get(name), std::nullopt);
    rows.erase(Space::kNow, name);
  }
  void end(const std::string& name) override { erase(name); }
  void scan(const std::string& from, const std::string& to, const Visitor& visit) const override {
    rows.scan(Space::kNow, from, to, visit);
  }
  void names(const std::string& from, const std::string& to,
             const NameVisitor& visit) const override {
    scan(from, to, [&](ByteView name, ByteView) { return visit(name); });
  }
  const Table& table() const override { return rows; }

  bool decides() const override { return true; }
  bool legacy_rules() const override { return legacy; }
  std::string unique_name() const override { return {}; }
  bool expires() const override { return false; }
  std::int64_t now() const override { return 0; }
  std::optional<std::int64_t> moment(const std::string&) const override { return std::nullopt; }
  void set_moment(const std::string&, std::int64_t) override { CAPSTAN_ASSERT(false); }

  MemoryBase base;
  Table rows{base};
  RankIndexBuilder builder{rows, Space::kNow};
  bool legacy = false;
};

}  // namespace capstan::test
