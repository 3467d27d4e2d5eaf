#include "lab/bench/bench_tables.h"

#include <nlohmann/json.hpp>

#include "lab/bench/bench_figures.h"

namespace capstan::lab {

std::string topology_text(const BenchTopology& topology) {
  std::string text = std::to_string(topology.nodes) + "-node clusters, durability " +
                     std::string(to_text(topology.durability));
  if (topology.links.longest() == 0) return text;
  return text + (topology.links.regions.empty() ? ", RTT " : ", RTT up to ") +
         flag_duration(topology.links.longest());
}

BenchOutput render_bench_report(const BenchSettings& settings, const BenchHost& host,
                                const std::string& setup, BenchContent content,
                                const nlohmann::ordered_json& results) {
  ReportPage& page = content.page;
  const bool has_summary = !page.verdict.empty();
  page.failed = !content.errors.empty();
  if (!has_summary) page.verdict = "No request failed.";
  if (page.failed) page.verdict = "Requests failed, so these figures are not comparable.";
  page.warnings = content.errors;
  page.warnings.insert(page.warnings.end(), content.warnings.begin(), content.warnings.end());
  if (host.data_in_memory) page.warnings.emplace_back(kTmpfsWarning);
  page.subtitle = setup;
  page.command = settings.command;
  page.footer = "Capstan " + settings.systems.front().version + ", " + host.machine;

  std::string text = plain_paragraph(setup), tables, method;
  for (const ReportTable& table : content.tables) {
    text += '\n' + plain_table(table, 0);
    tables += report_table(table);
  }
  text += '\n' + (has_summary ? plain_paragraph(page.verdict) : "");
  for (const std::string& warning : page.warnings) text += plain_paragraph("warning: " + warning);
  if (has_summary) text += '\n';
  for (const std::string& line : content.method) {
    text += plain_paragraph(line);
    method += report_paragraph(line);
  }
  page.sections.insert(page.sections.end(), {{"Results", tables}, {"Method", method}});

  nlohmann::ordered_json json{{"v", 1},
                              {"kind", content.kind},
                              {"command", settings.command},
                              {"machine", host.machine},
                              {"nodes", settings.topology.nodes},
                              {"durability", to_text(settings.topology.durability)},
                              {"rtt_us", settings.topology.links.longest()},
                              {"leader", settings.leader},
                              {"repeat", settings.repeat},
                              {"conditions", content.method},
                              {"warnings", page.warnings}};
  json.update(results);
  return {.text = text,
          .json = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + '\n',
          .html = report_page(page),
          .has_errors = page.failed};
}

BenchOutput render_bench_tables(const BenchSettings& settings, const BenchHost& host,
                                BenchContent content, const nlohmann::ordered_json& results) {
  std::string protocols;
  for (const BenchSystem& system : settings.systems) {
    if (!system.is_capstan()) {
      content.method.push_back(system.conditions(settings.topology.durability));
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

  nlohmann::ordered_json json{{"keys", settings.plan.keys},
                              {"key_bytes", settings.plan.key_bytes},
                              {"value_bytes", settings.plan.value_bytes}};
  for (const BenchSystem& system : settings.systems) {
    json["systems"].push_back({{"name", system.label()},
                               {"version", system.version},
                               {"protocol", to_text(system.protocol)},
                               {"program", system.program},
                               {"serve_flags", system.serve_flags}});
  }
  json.update(results);
  const std::string setup = bench_data_text(settings.plan) + ", " +
                            topology_text(settings.topology) +
                            (settings.leader ? ", load on one node" : ", load on all nodes");
  return render_bench_report(settings, host, setup, std::move(content), json);
}

}  // namespace capstan::lab
