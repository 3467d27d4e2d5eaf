#include "lab/bench/bench_tables.h"

#include <nlohmann/json.hpp>

#include "lab/bench/bench_figures.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

std::string bench_tables_text(const std::string& setup, const BenchTables& content) {
  std::string text = plain_paragraph(setup);
  for (ReportTable table : content.tables) {
    std::set<std::size_t> numbers;
    for (std::size_t i = table.text_columns; i < table.columns.size(); ++i) numbers.insert(i);
    table.rows.insert(table.rows.begin(), table.columns);
    text += '\n' + table.caption + '\n' + node::aligned(table.rows, numbers);
  }
  text += '\n';
  for (const std::string& warning : content.warnings)
    text += plain_paragraph("warning: " + warning);
  for (const std::string& line : content.method) text += plain_paragraph(line);
  return text;
}

}  // namespace

BenchOutput render_bench_tables(const BenchSettings& settings, const BenchHost& host,
                                BenchTables content, const nlohmann::ordered_json& results) {
  const BenchTopology& topology = settings.topology;
  std::string setup = bench_data_text(settings.plan) + ", " + std::to_string(topology.nodes) +
                      "-node clusters, durability " + std::string(to_text(topology.durability)) +
                      (settings.leader ? ", load on one node" : ", load on all nodes");
  if (topology.links.longest() > 0) setup += ", RTT " + flag_duration(topology.links.longest());
  content.warnings.insert(content.warnings.begin(), content.errors.begin(), content.errors.end());
  if (host.data_in_memory) content.warnings.emplace_back(kTmpfsWarning);
  std::string protocols;
  for (const BenchSystem& system : settings.systems) {
    if (!system.is_capstan()) {
      content.method.push_back(system.conditions(topology.durability));
    } else if (!system.peer) {
      protocols += (protocols.empty() ? "" : " ") + system.label() + " uses " +
                   (system.protocol == BenchProtocol::kResp ? "RESP." : "gRPC.");
    }
  }
  content.method.push_back(std::move(protocols));
  content.method.emplace_back(
      "The nodes and the load generator share this machine. CPU time is the sum over all nodes.");
  if (settings.repeat > 1) {
    content.method.back() += " Figures and ratios are medians of " +
                             std::to_string(settings.repeat) + " alternating rounds.";
  }

  nlohmann::ordered_json json{{"v", 1},
                              {"kind", content.kind},
                              {"command", settings.command},
                              {"machine", host.machine},
                              {"keys", settings.plan.keys},
                              {"key_bytes", settings.plan.key_bytes},
                              {"value_bytes", settings.plan.value_bytes},
                              {"nodes", topology.nodes},
                              {"durability", to_text(topology.durability)},
                              {"rtt_us", topology.links.longest()},
                              {"leader", settings.leader},
                              {"repeat", settings.repeat},
                              {"conditions", content.method},
                              {"warnings", content.warnings}};
  for (const BenchSystem& system : settings.systems) {
    json["systems"].push_back({{"name", system.label()},
                               {"version", system.version},
                               {"protocol", to_text(system.protocol)},
                               {"program", system.program},
                               {"serve_flags", system.serve_flags}});
  }
  json.update(results);

  const bool failed = !content.errors.empty();
  std::string tables, method;
  for (const ReportTable& table : content.tables) tables += report_table(table);
  for (const std::string& line : content.method) method += report_paragraph(line);
  const ReportPage page{
      .title = content.title,
      .subtitle = setup,
      .verdict =
          failed ? "Requests failed, so these figures are not comparable." : "No request failed.",
      .failed = failed,
      .warnings = content.warnings,
      .sections = {{"Results", tables}, {"Method", method}},
      .command = settings.command,
      .footer = "Capstan " + settings.systems.front().version + ", " + host.machine};
  return {.text = bench_tables_text(setup, content),
          .json = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + '\n',
          .html = report_page(page),
          .has_errors = failed};
}

}  // namespace capstan::lab
