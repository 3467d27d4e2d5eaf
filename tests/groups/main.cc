// What a group of AP nodes costs and how soon it notices things, against its size: real engines on
// simulated time (tests/ap/engine/engine_world.h), one tick of 10 ms from node to node, and frames counted
// as they stand on the wire.
//
//   ap_groups [SIZE ...]             a table, one row a size
//   ap_groups --plots=FOLDER [...]   and two plots
//   ap_groups --plots=FOLDER --rows=FILE   of tables that were made before: 200 nodes take long
//
//   idle        bytes that each node sends a second while nobody asks anything
//   load        the same while the group takes ten writes of 100 bytes a second, each at another
//               node; and the busiest node's
//   write       from the answer until the last node shows it: median, most
//   tombstones  from the answer to a delete until no node keeps anything of it
//   dead        from the end of a node until all others say so: its links close; no link says so
//   heal        halves that were apart for a minute, with writes on both sides: until all are equal
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <numeric>
#include <string>
#include <vector>

#include "lab/report/line_chart.h"
#include "net/peer/codec_ap.h"
#include "net/peer/frame.h"
#include "tests/ap/engine/engine_world.h"

namespace {

using namespace capstan;
using ap::test::EngineWorld;
using ap::test::kSecondTicks;

constexpr int kTickMs = 10;
constexpr int kSeconds = 20;  // of each measurement of bytes

struct Row {
  std::size_t nodes = 0;
  double idle = 0, load = 0, busiest = 0;
  int write = 0, write_most = 0, tombstones = 0, closed = 0, silent = 0, heal = 0;  // ms
};

class Group {
 public:
  explicit Group(std::size_t nodes) : world_(nodes), sent_(nodes) {
    world_.on_send = [this](std::size_t from, const ap::Message& message) {
      sent_[from] += net::frame_bytes(net::encode(message).size());
    };
    until([this] { return all([this](std::size_t i) { return reached(i) == sent_.size(); }); });
    rest();
  }

  Row measure() {
    Row row{.nodes = sent_.size()};
    row.idle = mean(rates([] {}));
    std::vector<int> took;
    const std::vector<double> loaded = rates([&] { took.push_back(write()); });
    row.load = mean(loaded);
    row.busiest = std::ranges::max(loaded);
    std::ranges::sort(took);
    row.write = took[took.size() / 2];
    row.write_most = took.back();
    row.tombstones = forget();
    rest();
    row.heal = part_and_meet();
    rest();
    row.closed = lose([this](std::size_t i) { world_.crash(i); });
    world_.start(gone_);
    until([this] { return all([this](std::size_t i) { return reached(i) == sent_.size(); }); });
    rest();
    row.silent = lose([this](std::size_t i) { world_.vanish(i); });
    return row;
  }

 private:
  template <class Which>
  bool all(const Which& which) {
    for (std::size_t i = 0; i < sent_.size(); ++i) {
      if (!which(i)) return false;
    }
    return true;
  }
  // The milliseconds it takes; -1000: not within two minutes.
  template <class Done>
  int until(const Done& done) {
    for (int ticks = 0; ticks < 120 * kSecondTicks; ++ticks) {
      if (done()) return ticks * kTickMs;
      world_.run(1);
    }
    return -1000;
  }
  std::size_t reached(std::size_t i) {
    return static_cast<std::size_t>(world_.status(i).reachable);
  }
  // Until all that was new has been said to everybody.
  void rest() { world_.run(30 * kSecondTicks); }

  // Bytes a second of each node; ten times a second `act` is called.
  template <class Act>
  std::vector<double> rates(const Act& act) {
    const std::vector<std::uint64_t> before = sent_;
    const std::uint64_t began = ticks_;
    for (int i = 0; i < 10 * kSeconds; ++i) {
      act();
      const auto due = began + static_cast<std::uint64_t>((i + 1) * kSecondTicks / 10);
      if (ticks_ < due) pass(static_cast<int>(due - ticks_));
    }
    std::vector<double> out;
    for (std::size_t i = 0; i < sent_.size(); ++i) {
      out.push_back(static_cast<double>(sent_[i] - before[i]) * kSecondTicks /
                    static_cast<double>(ticks_ - began));
    }
    return out;
  }
  void pass(int ticks) {
    world_.run(ticks);
    ticks_ += static_cast<std::uint64_t>(ticks);
  }
  static double mean(const std::vector<double>& of) {
    return std::accumulate(of.begin(), of.end(), 0.0) / static_cast<double>(of.size());
  }

  // One write, somewhere; the milliseconds until everybody has it.
  int write() {
    const std::size_t at = writes_++ * 7 % sent_.size();
    const Dot dot =
        world_.put(at, "k" + std::to_string(writes_ % 50), std::string(100, 'v')).write_id;
    for (int ticks = 0;; ++ticks) {
      if (all([&](std::size_t i) { return world_.engine(i).fingerprint().vector.covers(dot); })) {
        return ticks * kTickMs;
      }
      pass(1);
    }
  }

  int forget() {
    world_.put(0, "gone", "v");
    rest();
    world_.erase(0, "gone");
    return until(
        [this] { return all([this](std::size_t i) { return world_.status(i).tombstones == 0; }); });
  }

  int part_and_meet() {
    std::set<std::size_t> left, right;
    for (std::size_t i = 0; i < sent_.size(); ++i) (i % 2 == 0 ? left : right).insert(i);
    world_.cut({left, right});
    for (int i = 0; i < 60; ++i) {
      world_.put(0, "k" + std::to_string(i), "left");
      world_.put(1, "k" + std::to_string(i), "right");
      world_.run(kSecondTicks);
    }
    world_.heal();
    return world_.run_until_equal(120 * kSecondTicks) * kTickMs;
  }

  template <class Lose>
  int lose(const Lose& lose) {
    gone_ = sent_.size() / 2;
    lose(gone_);
    return until([this] {
      return all(
          [this](std::size_t i) { return i == gone_ || !world_.status(i).peers[gone_].reachable; });
    });
  }

  EngineWorld world_;
  std::vector<std::uint64_t> sent_;
  std::uint64_t ticks_ = 0;
  std::size_t writes_ = 0, gone_ = 0;
};

template <class Value>
lab::LineSeries series(const std::string& name, const std::vector<Row>& rows, const Value& value) {
  lab::LineSeries out{.name = name, .markers = true};
  for (const Row& row : rows) out.points.push_back({static_cast<double>(row.nodes), value(row)});
  return out;
}

void draw_all(const std::string& folder, const std::vector<Row>& rows) {
  std::ofstream(folder + "/ap-groups-bytes.svg") << lab::line_chart_file(
      {.title = "Bytes against group size",
       .x = {"Nodes"},
       .y = {"Sent per node", "kB/s"},
       .series = {series("at rest", rows, [](const Row& r) { return r.idle / 1000; }),
                  series("10 writes/s", rows, [](const Row& r) { return r.load / 1000; })}});
  std::ofstream(folder + "/ap-groups-detection.svg") << lab::line_chart_file(
      {.title = "Detection against group size",
       .x = {"Nodes"},
       .y = {"Failure detected by all", "s"},
       .series = {series("links close", rows, [](const Row& r) { return r.closed / 1000.0; }),
                  series("silent failure", rows, [](const Row& r) { return r.silent / 1000.0; })}});
}

std::vector<Row> read_rows(const std::string& path) {
  std::vector<Row> rows;
  std::ifstream in(path);
  for (std::string line; std::getline(in, line);) {
    Row r;
    const int read = std::sscanf(
        line.c_str(), "| %zu | %lf | %lf | %lf | %d, %d | %d | %d | %d | %d |", &r.nodes, &r.idle,
        &r.load, &r.busiest, &r.write, &r.write_most, &r.tombstones, &r.closed, &r.silent, &r.heal);
    if (read == 10) rows.push_back(r);
  }
  return rows;
}

}  // namespace

int main(int argc, char** argv) {
  std::string folder;
  std::vector<std::size_t> sizes;
  std::vector<Row> rows;
  for (int i = 1; i < argc; ++i) {
    constexpr std::string_view kPlots = "--plots=", kRows = "--rows=";
    const std::string_view word = argv[i];
    if (word.starts_with(kPlots)) {
      folder = word.substr(kPlots.size());
    } else if (word.starts_with(kRows)) {
      rows = read_rows(std::string(word.substr(kRows.size())));
    } else if (const std::size_t size = std::strtoull(argv[i], nullptr, 10); size >= 2) {
      sizes.push_back(size);
    } else {
      std::fputs("usage: ap_groups [--plots=FOLDER] [--rows=FILE] [SIZE ...]\n", stderr);
      return 2;
    }
  }
  if (!rows.empty() && !folder.empty()) {
    draw_all(folder, rows);
    return 0;
  }
  if (sizes.empty()) sizes = {3, 5, 10, 20, 50, 100, 200};
  std::puts(
      "| nodes | idle, B/s | load, B/s | busiest | write everywhere, ms: median, most | tombstones "
      "gone, ms | dead noticed, ms: links close | no link says so | equal after a heal, ms |\n"
      "| --- | --- | --- | --- | --- | --- | --- | --- | --- |");
  for (const std::size_t size : sizes) {
    const auto began = std::chrono::steady_clock::now();
    const Row row = Group(size).measure();
    rows.push_back(row);
    std::printf("| %zu | %.0f | %.0f | %.0f | %d, %d | %d | %d | %d | %d |\n", row.nodes, row.idle,
                row.load, row.busiest, row.write, row.write_most, row.tombstones, row.closed,
                row.silent, row.heal);
    std::fflush(stdout);
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
    std::fprintf(stderr, "%zu nodes: %.0f s\n", size, took.count());
  }
  if (!folder.empty()) draw_all(folder, rows);
}
