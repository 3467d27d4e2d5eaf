#include "lab/report/report.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "lab/report/markup.h"
#include "lab/report/report_headlines.h"
#include "lab/report/report_overlays.h"
#include "lab/run/plan.h"
#include "tests/lab/report/lab_fixture.h"

namespace capstan::lab {
namespace {

std::string html_of(const RunRecord& record) { return report_html(record, figures_of(record)); }

std::size_t count_of(const std::string& text, const std::string& part) {
  std::size_t count = 0;
  for (std::size_t at = text.find(part); at != std::string::npos; at = text.find(part, at + 1)) {
    ++count;
  }
  return count;
}

TEST_CASE("report: keys, values and sentences of a run cannot become markup") {
  const std::string evil = "</pre><script>alert('x')</script><img src=x onerror=\"y\">&\x01";
  RunRecord record = small_record();
  for (WorkloadRun* run : {&record.cp, &record.ap}) {
    for (Operation& op : run->history) op.key = evil;
    for (FinalState& node : run->replicas.finals) {
      node.dump[evil] = node.dump["a"];
      node.dump.erase("a");
    }
    run->history.push_back(read_at(1, evil, evil, 8 * kSecond));
    run->problems = {evil};
  }
  record.ap.conflicts[0].winner_value = evil;
  record.events.push_back({0, evil, evil});
  record.machine = evil;
  record.version = evil;
  for (WorkloadRun* run : {&record.cp, &record.ap}) run->replicas.durability = evil;
  const std::string html = html_of(record);
  CHECK(html.find("<script") == std::string::npos);
  CHECK(html.find("<img") == std::string::npos);
  CHECK(html.find("&lt;script&gt;") != std::string::npos);
  CHECK(html.find('\x01') == std::string::npos);
  const auto json = nlohmann::json::parse(report_json(record, figures_of(record)));
  CHECK(json["cp"]["problems"][0] == evil);
}

// What is heard instead of a picture: its aria-label.
std::vector<std::string> pictures(const std::string& html) {
  const std::string mark = "role=\"img\" aria-label=\"";
  std::vector<std::string> labels;
  for (std::size_t at = html.find(mark); at != std::string::npos; at = html.find(mark, at + 1)) {
    const std::size_t from = at + mark.size();
    labels.push_back(html.substr(from, html.find('"', from) - from));
  }
  return labels;
}

// From `from` to the next `to` after it; empty if either is missing.
std::string between(const std::string& text, const std::string& from, const std::string& to) {
  const std::size_t begin = text.find(from);
  const std::size_t end = begin == std::string::npos ? begin : text.find(to, begin);
  return end == std::string::npos ? "" : text.substr(begin, end - begin);
}

TEST_CASE(
    "report: the verdict comes first, then what it cost, when, what was lost, how to repeat") {
  const std::string html = html_of(small_record());
  std::size_t last = 0;
  for (const char* part :
       {"<h1>", "class=\"verdict\">CP did not accept 2 of 2 writes sent to n1",
        "class=\"headlines\"", "Writes accepted per second", "Write latency distribution",
        "Probability of a stale read", "write outcomes by node",
        "Keys that differ between replicas", "<h2>Scorecard", "<h2>Lost writes", "<h2>Checks",
        "Event log", "The CAP trade-off", "Sample requests", "capstan compare --seed 7"}) {
    CAPTURE(part);
    const std::size_t at = html.find(part);
    REQUIRE(at != std::string::npos);
    CHECK(at > last);
    last = at;
  }
}

TEST_CASE("report: every plot is there for CP and then AP, the cut shaded and its sides named") {
  const std::string html = html_of(small_record());
  auto labels = pictures(html);
  CHECK(labels.size() == 27);  // 7 overlays and 3 pairs in 2 layouts, and the diagram
  labels.erase(std::ranges::unique(labels).begin(), labels.end());
  std::erase_if(labels, [](const std::string& label) { return label.find("P: ") != 1; });
  const char* plots[] = {"write outcomes", "writes accepted per second", "write latency"};
  REQUIRE(labels.size() == 6);
  for (std::size_t i = 0; i < 3; ++i) {
    CAPTURE(plots[i]);
    CHECK(labels[2 * i].starts_with("CP: " + std::string(plots[i])));
    CHECK(labels[2 * i + 1].starts_with("AP: " + std::string(plots[i])));
  }
  CHECK(
      labels[0].ends_with("During the partition, n1 accepted 0 of 2 writes (1 refused, 1 unknown); "
                          "n2 and n3 accepted 1 of 1."));
  CHECK(count_of(html, "<rect class=\"shade\"") == 20);
  CHECK(count_of(html, ">partition: n1 | n2 n3</text>") == 20);
  CHECK(count_of(html, ">ms, log scale</text>") == 4);
  CHECK(count_of(html, ">writes/s</text>") == 6);
  CHECK(count_of(html, ">keys</text>") == 2);
  CHECK(count_of(html, ">Time (s)</text>") == 20);
}

TEST_CASE("report: an answer has its own sign and colour, and a node its lane") {
  const std::string html = html_of(small_record());
  const std::string cp = between(html, "aria-label=\"CP: write outcomes", "</svg>");
  const std::string ap = between(html, "aria-label=\"AP: write outcomes", "</svg>");
  for (const char* lane : {">n1</text>", ">n2</text>", ">n3</text>"}) {
    CHECK(cp.find(lane) != std::string::npos);
    CHECK(ap.find(lane) != std::string::npos);
  }
  // In the lane and in the legend; what did not occur in neither.
  CHECK(count_of(cp, "class=\"full ok\"") == 2);
  CHECK(count_of(cp, "class=\"refused\"") == 2);
  CHECK(count_of(cp, "class=\"sign unknown\"") == 2);
  CHECK(count_of(cp, "ok-local") == 0);
  CHECK(count_of(ap, "class=\"full ok-local\"") == 2);
  CHECK(count_of(ap, "refused\"") == 0);
  CHECK(count_of(html, "class=\"sign lost\"") == 1);  // the one in the table
}

TEST_CASE(
    "report: the line of n1's latency does not run through a cut in which it accepted nothing") {
  const std::string html = html_of(small_record());
  const std::string cp = between(html, "aria-label=\"CP: write latency", "</svg>");
  CHECK(count_of(between(cp.substr(cp.find("class=\"grid")), "<path class=\"stroke-6\"", "/>"),
                 "M") == 2);  // before it and after it
}

TEST_CASE("report: CP and AP are drawn on one scale, that of the larger") {
  RunRecord record = small_record();
  record.ap.replicas.divergence = {{3 * kSecond, 0}, {9 * kSecond, 700}};
  const std::string html = html_of(record);
  const std::string chart = between(html, "aria-label=\"Keys that differ", "</svg>");
  for (const char* text : {">800<", ">CP behind<", ">AP diverged<"}) CHECK(chart.contains(text));
}

TEST_CASE("report: the headline figures match the history") {
  const RunRecord record = small_record();
  Figures figures = figures_of(record);
  const auto headlines = [&] {
    std::string text;
    for (const Headline& headline : compare_headlines(record, figures))
      text +=
          headline.label + ' ' + headline.values[0].value + ' ' + headline.values[1].value + ';';
    return text;
  };
  CHECK(headlines() ==
        "Writes accepted 33.3% 100%;Reads answered 100% 100%;Stale reads 0% 100%;"
        "Writes lost 0 1;Write latency 1.0 ms 0.20 ms;");
  figures.cp.faulted.total = {.writes = 100'000, .accepted = 1};
  figures.ap.faulted.total = {.writes = 100'000, .accepted = 99'999};
  CHECK(headlines().starts_with("Writes accepted <0.1% >99.9%;Reads answered - -;"));
}

TEST_CASE("report: the overlays plot rates, percentiles and probabilities") {
  const RunRecord record = small_record();
  Figures figures = figures_of(record);
  for (Micros i = 0; i < 600; ++i) figures.cp.write_rate.add(i * kSecond / 600);
  CHECK(write_rate_overlay(record, figures).series[0].points.at(3).y == doctest::Approx(600));

  std::vector<Micros> samples;
  for (Micros ms = 1; ms <= 100; ++ms) samples.push_back(ms * kMillisecond);
  figures.cp.healthy.latency.writes = Latency(samples);
  const LineChart latency = write_latency_overlay(record, figures);
  CHECK(latency.x.ticks[2].label == "p99");
  CHECK(latency.series[0].points.back().x == latency.x.ticks[2].value);
  CHECK(latency.series[0].points.back().y == 99);

  figures.ap.healthy.visibility.buckets = {
      {1000, 2000, 10, 10}, {2000, 3000, 10, 5}, {3000, 4000, 50, 0}};
  const LineSeries stale = visibility_overlay(record, figures).series[2];
  REQUIRE(stale.points.size() == 2);
  CHECK(stale.points[0].x == 2);
  CHECK(stale.points[0].y == 75);
  CHECK(stale.points[1].y == 0);
}

TEST_CASE("report: a run without a fault leads with latency and shades nothing") {
  RunRecord record = small_record();
  record.plan.fault = Fault::kNone;
  for (WorkloadRun* run : {&record.cp, &record.ap}) run->faults.clear();
  const std::string html = html_of(record);
  CHECK(html.contains("<h1>CP and AP without a fault"));
  CHECK(pictures(html).at(0).starts_with("Write latency distribution"));
  for (const char* absent : {"<rect", "uring the", "did the fault"}) CHECK(!html.contains(absent));
}

TEST_CASE("report: the first screen shades each fault of a timeline and shows warnings") {
  RunRecord record = small_record();
  record.cp.faults = record.ap.faults = {{Fault::kCut, {{0}, {1, 2}}, 3 * kSecond, 7 * kSecond},
                                         {Fault::kKill, {{2}, {0, 1}}, 9 * kSecond, 11 * kSecond}};
  Figures figures = figures_of(record);
  figures.warnings = {"The machine was busy."};
  const std::string screen = between(report_html(record, figures), "<header>", "</svg>");
  CHECK(count_of(screen, "<rect class=\"shade\"") == 2);
  for (const char* text :
       {"under 2 faults", "n1 | n2 n3</text>", "n3 is killed</text>", "was busy"})
    CHECK(screen.contains(text));
}

TEST_CASE("report: every check says yes, no or undecided, and on what evidence") {
  RunRecord record = small_record();
  const auto checks = [&record] { return between(html_of(record), "<h2>Checks", "</section>"); };
  const std::string good = checks();
  CHECK(count_of(good, "<li>") == 8);
  CHECK(count_of(good, "class=\"yes\">yes") == 7);
  CHECK(good.contains("AP: is the history linearizable? <span class=\"yes\">no</span>"));
  CHECK(good.find("class=\"bad\"") == std::string::npos);
  CHECK(good.find("3 of 3: 1 survived, 1 superseded, 1 lost and logged") != std::string::npos);
  CHECK(good.find("3 replicas compared, 0 keys differ") != std::string::npos);

  record.cp.history.push_back(read_at(2, "a", "v1", 8 * kSecond));
  record.ap.replicas.finals.clear();
  const std::string bad = checks();
  CHECK(bad.contains("CP: is the history linearizable? <span class=\"bad\">no</span>"));
  CHECK(bad.find("<pre>key a: no order") != std::string::npos);
  CHECK(bad.contains("AP: did the replicas converge? <span class=\"bad\">undecided</span>"));
  CHECK(bad.find("final states are missing") != std::string::npos);
}

TEST_CASE("report: most lost writes are folded away, and the JSON is named for the rest") {
  const RunRecord record = small_record();
  Figures figures = figures_of(record);
  figures.ap.accounts.lost_writes.assign(250, record.ap.history[1]);
  const std::string html = report_html(record, figures);
  const std::string in_sight = between(html, "<h2>Lost writes", "<details>");
  CHECK(count_of(in_sight, "<code>v3</code>") == 8);
  CHECK(count_of(between(html, "<h2>Lost writes", "</section>"), "<code>v3</code>") == 200);
  CHECK(html.find("<summary>192 more</summary>") != std::string::npos);
  CHECK(html.find("50 more are in the JSON") != std::string::npos);
  CHECK(html.find("CP: no acknowledged write was lost") != std::string::npos);
}

TEST_CASE("report: the diagram's boxes carry this run's counts") {
  const std::string html = html_of(small_record());
  const std::string diagram = between(html, "<svg class=\"diagram\"", "</svg>");
  for (const char* count :
       {">n1 | n2 n3 for 8.0 s<", "refused\" text-anchor=\"middle\" x=\"103\"", ">1 refused<",
        ">1 unknown<", ">1 accepted<", ">0 refused<", ">lost: CP 0, AP 1<"}) {
    CAPTURE(count);
    CHECK(diagram.find(count) != std::string::npos);
  }
}

TEST_CASE("report: the page stands alone and needs no script") {
  const std::string html = html_of(small_record());
  CHECK(html.starts_with("<!doctype html>"));
  for (const char* elsewhere : {"src=", "url(h", "@import", "<script", "http:", "https:"}) {
    CAPTURE(elsewhere);
    CHECK(html.find(elsewhere) == std::string::npos);
  }
  CHECK(count_of(html, "href=") == count_of(html, "href=\"#"));
  CHECK(html.find("prefers-color-scheme: dark") != std::string::npos);
  CHECK(html.find("n2:1:1") != std::string::npos);  // the lost write by its id
}

TEST_CASE("report: the same record gives the same bytes") {
  const RunRecord record = small_record();
  CHECK(html_of(record) == html_of(record));
  CHECK(report_json(record, figures_of(record)) == report_json(record, figures_of(record)));
}

TEST_CASE("report: a run of the usual size stays below 400 KB") {
  RunRecord record = small_record();
  const auto plan = plan_load(record.plan);
  for (const PlannedOperation& planned : plan) {
    Operation op{.node = planned.node,
                 .kind = planned.kind,
                 .key = planned.key,
                 .value = planned.value,
                 .start = planned.at,
                 .end = planned.at + 1500,
                 .outcome = Outcome::kOk,
                 .write_id = "n1:1:" + planned.value};
    record.ap.history.push_back(op);
    record.cp.history.push_back(op);
  }
  for (Micros at = 0; at < record.ap.load_end; at += 20 * kMillisecond) {
    record.ap.replicas.divergence.push_back({at, 450});
  }
  Figures figures = figures_of(small_record());
  for (const Operation& op : record.ap.history) {
    if (figures.ap.accounts.lost_writes.size() < 1000)
      figures.ap.accounts.lost_writes.push_back(op);
  }
  CHECK(report_html(record, figures).size() < 400'000);
}

TEST_CASE("report: the JSON says verdicts, units and the evidence of what broke") {
  RunRecord record = small_record();
  record.cp.history.push_back(read_at(2, "a", "v1", 8 * kSecond));
  const auto json = nlohmann::json::parse(report_json(record, figures_of(record)));
  CHECK(json["v"] == 1);
  CHECK(json["verdict"] == "no");
  CHECK(json["exit_code"] == 1);
  CHECK(json["cp"]["checks"]["linearizable"]["verdict"] == "no");
  CHECK(json["cp"]["checks"]["linearizable"]["evidence"].get<std::string>().contains("key a"));
  CHECK(json["ap"]["checks"]["linearizable"]["promised"] == false);
  CHECK(json["ap"]["accounts"]["lost"] == 1);
  CHECK(json["ap"]["lost_writes"][0]["winner_value"] == "v2");
  CHECK(json["cp"]["n1"]["unknown_us_max"] == 600'000);
}

TEST_CASE("report: the JSON has each side's figures under its nodes' names") {
  RunRecord record = small_record();
  set_sides(record, {{0, 2}, {1}});
  const auto json = nlohmann::json::parse(report_json(record, figures_of(record)));
  CHECK(json["plan"]["cut"] == "n1,n3 / n2");
  REQUIRE(json["cp"].contains("n1_n3"));
  REQUIRE(json["cp"].contains("n2"));
  CHECK(json["cp"]["n1_n3"]["writes"] == 2);
  CHECK(json["cp"]["n2"]["writes"] == 1);
  CHECK(!json["cp"].contains("n1"));
  CHECK(!json["cp"].contains("n2_writes_again_after_us"));  // n2 accepted nothing after the heal
}

TEST_CASE("chart: on the same scale, equal values stand at equal heights") {
  std::vector charts(2, LineChart{.series = {{.points = {{0, 20}}}}});
  charts[1].series[0].points.push_back({1, 800});
  const auto height = [&](std::size_t i) {
    const std::string path = between(line_chart_element(charts[i], 500), "stroke-0", "h0");
    return path.substr(path.rfind(' '));
  };
  CHECK(height(0) != height(1));
  share_y_axis(charts);
  CHECK(height(0) == height(1));
}

TEST_CASE("plan: one seed gives one plan, its counts are exact and its values unique") {
  PlanOptions options;
  const auto plan = plan_load(options);
  CHECK(plan == plan_load(options));
  options.seed = 8;
  CHECK(plan != plan_load(options));
  std::map<std::pair<std::uint32_t, OpKind>, int> counts;
  std::set<std::string> values;
  Micros last = 0;
  for (const PlannedOperation& op : plan) {
    ++counts[{op.node, op.kind}];
    CHECK(op.at >= last);
    last = op.at;
    if (op.kind == OpKind::kPut) CHECK(values.insert(op.value).second);
  }
  for (std::uint32_t node = 0; node < 3; ++node) {
    CHECK(counts[{node, OpKind::kPut}] == 14 * 200);
    CHECK(counts[{node, OpKind::kGet}] == 14 * 400);
  }
}

TEST_CASE("plan: hot keys are hot only where that was asked for") {
  for (bool zipf : {false, true}) {
    PlanOptions options;
    options.zipf = zipf;
    int hottest = 0, all = 0;
    for (const PlannedOperation& op : plan_load(options)) {
      ++all;
      hottest += op.key == "k000" ? 1 : 0;
    }
    CHECK((hottest > all / 20) == zipf);
  }
}

}  // namespace
}  // namespace capstan::lab
