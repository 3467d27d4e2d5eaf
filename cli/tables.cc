#include "cli/tables.h"

#include <algorithm>
#include <chrono>

#include "datatypes/data_registers.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/row_name.h"

namespace capstan::node {

std::string row_text(const std::string& name) {
  if (!is_element(name)) return printable(name);
  const Collection within = collection_of(name);
  if (!data::siblings_prefix(name).empty()) return printable(within.key);  // has no name for people
  if (data::added_element(name)) return printable(within.key) + " set element";
  if (within.type == DataType::kList) return printable(within.key) + " list element";
  if (within.type == DataType::kDocument) {
    return printable(within.key) + " path " + printable(data::describe_row(name).field);
  }
  const std::string field = printable(name.substr(collection_prefix(name).size()));
  // The rows of AP leases belong to no key. Their field is the attached key.
  return within.key.empty() ? field : printable(within.key) + " field " + field;
}

std::string time_ago(Micros wall) {
  if (wall == 0) return "at an unknown time";
  const auto now =
      std::chrono::system_clock::now().time_since_epoch() / std::chrono::microseconds(1);
  return duration_text(std::max<Micros>(now - wall, 0)) + " ago";
}

std::string table(const Cli& cli, std::vector<TableRow> rows, const std::set<std::size_t>& right) {
  if (!cli.plain()) return aligned(rows, right);
  std::string out;
  for (std::size_t i = 1; i < rows.size(); ++i) {
    for (const std::string& cell : rows[i]) out += cell + '\t';
    out.back() = '\n';
  }
  return out;
}

}  // namespace capstan::node
