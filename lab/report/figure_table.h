// Shows the figures of several systems side by side: a column per system, and a row per figure.
//
// Invariant: a row is a heading, or has one cell per column from the same definition.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "lab/report/report_page.h"

namespace capstan::lab {

template <class Figures>
class FigureTable {
 public:
  using Cell = std::function<std::string(const Figures&)>;
  using Count = std::function<std::uint64_t(const Figures&)>;

  // `figures` outlives the table.
  void add_column(const std::string& name, const Figures& figures,
                  SeriesColor color = SeriesColor::kAuto) {
    CAPSTAN_ASSERT(table_.rows.empty());
    table_.columns.push_back(name);
    columns_.emplace_back(&figures, color);
  }

  void heading(const std::string& text) { table_.rows.push_back({text}); }
  void row(const std::string& label, const Cell& cell) {
    table_.rows.push_back({"  " + label});
    for (const auto& [figures, color] : columns_) table_.rows.back().push_back(cell(*figures));
  }
  void count(const std::string& label, const Count& cell) {
    row(label, [&](const Figures& figures) { return std::to_string(cell(figures)); });
  }
  // Omits the row if it is zero in every column.
  void count_if_any(const std::string& label, const Count& cell) {
    for (const auto& [figures, color] : columns_) {
      if (cell(*figures) > 0) return count(label, cell);
    }
  }
  const ReportTable& table() const { return table_; }

  // One figure of the same columns, as a card.
  Headline headline(const std::string& label, const Cell& cell) const {
    Headline card{.label = label};
    for (std::size_t i = 1; const auto& [figures, color] : columns_)
      card.values.push_back({table_.columns[i++], cell(*figures), color});
    return card;
  }

 private:
  std::vector<std::pair<const Figures*, SeriesColor>> columns_;
  ReportTable table_{.columns = {""}};
};

}  // namespace capstan::lab
