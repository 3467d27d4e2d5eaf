#include "lab/report/replay.h"

#include <simdjson.h>

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>

#include "web/files.h"

namespace capstan::lab {
namespace {

constexpr Micros kSnapshotInterval = 400 * kMillisecond;

constexpr const char* kOfNode[] = {"keys",   "role",    "term",   "applied",   "digest",
                                   "vector", "voters",  "quorum", "reachable", "reads",
                                   "writes", "refused", "unknown"};
constexpr const char* kOfPeer[] = {
    "name", "self", "reachable", "lacks_keys", "round_trip_micros", "last_heard_ago_micros"};

void append_item(std::string& list, const std::string& item) {
  if (!list.empty()) list += ',';
  list += item;
}

// The named fields of an object as JSON, without its braces.
std::string only(simdjson::dom::element from, std::span<const char* const> names) {
  std::string fields;
  for (const char* name : names) {
    if (simdjson::dom::element value; from[name].get(value) == simdjson::SUCCESS)
      append_item(fields, '"' + std::string(name) + "\":" + simdjson::minify(value));
  }
  return fields;
}

// Empty if the reply has no status. This runs in the load generator's thread, so it uses simdjson.
std::string shortened(const std::string& reply) {
  simdjson::dom::parser parser;
  simdjson::dom::element status;
  simdjson::dom::array members;
  if (parser.parse(reply)["status"].get(status) != simdjson::SUCCESS ||
      status["peers"].get(members) != simdjson::SUCCESS)
    return "";
  std::string fields = only(status, kOfNode), peers;
  for (const simdjson::dom::element peer : members)
    append_item(peers, '{' + only(peer, kOfPeer) + '}');
  append_item(fields, "\"peers\":[" + peers + ']');
  return "{\"status\":{" + fields + "}}";
}

// One script of several modules: they have no names in common, and a page opened from a file may
// not load others.
std::string bundled() {
  std::string out;
  for (const std::string_view name :
       {"dom.js", "model.js", "lanes.js", "ring.js", "view.js", "replay.js"}) {
    std::string_view text = web::file(name)->bytes;
    while (!text.empty()) {
      std::string_view line = text.substr(0, text.find('\n') + 1);
      text.remove_prefix(line.size());
      if (line.starts_with("import ")) continue;
      if (line.starts_with("export ")) line.remove_prefix(7);
      out += line;
    }
  }
  return out;
}

}  // namespace

void PictureLog::advance(const std::vector<Nodes*>& clusters) {
  const Micros now = clusters.front()->now();
  if (now < next_step_) return;
  next_step_ = now + kSnapshotInterval / 2;
  if (!std::exchange(has_polled_, !has_polled_)) {
    for (Nodes* cluster : clusters) {
      for (std::uint32_t node = 0; node < cluster->size(); ++node) poll(*cluster, node);
    }
    return;
  }
  const auto has_replied = [](const auto& node) { return node.second.received.has_value(); };
  if (!std::ranges::all_of(statuses_, has_replied)) return;
  if (!first_) first_ = now;
  std::string groups;
  for (const Nodes* cluster : clusters) append_item(groups, group_json(*cluster));
  pictures_.push_back("{\"at\":" + std::to_string((now - *first_) / kMillisecond) +
                      ",\"groups\":[" + groups + "]}");
}

void PictureLog::poll(Nodes& cluster, std::uint32_t node) {
  LastStatus& last = statuses_[{&cluster, node}];
  if (!last.poll.begin(cluster.now(), 0)) return;
  cluster.status_json(node, [&cluster, &last](const std::string& reply) {
    last.poll.end();
    std::string kept = shortened(reply);
    if (kept.empty()) return;
    last.reply = std::move(kept);
    last.received = cluster.now();
  });
}

// The lab chooses the names and the prefix, so they need no escaping.
std::string PictureLog::group_json(const Nodes& cluster) {
  std::string nodes;
  for (std::uint32_t node = 0; node < cluster.size(); ++node) {
    const LastStatus& last = statuses_[{&cluster, node}];
    const auto silent_ms = last.received ? (cluster.now() - *last.received) / kMillisecond : -1;
    append_item(nodes, R"({"name":")" + node_name(node) + R"(","silent_ms":)" +
                           std::to_string(silent_ms) + ",\"reply\":" + last.reply + '}');
  }
  return R"({"mode":")" + std::string(to_text(cluster.mode())) + R"(","keyspace":")" +
         cluster.keyspace() + R"(","nodes":[)" + nodes + "]}";
}

std::string replay_html(const std::vector<std::string>& pictures) {
  if (pictures.empty()) return "";
  std::string data = "[";
  for (const std::string& picture : pictures) {
    if (data.size() > 1) data += ',';
    // Nothing in it may end the script that it is in.
    for (const char c : picture) data += c == '<' ? std::string("\\u003c") : std::string(1, c);
  }
  return "<div id=\"replay\"></div><template id=\"replay-style\"><style>" +
         std::string(web::file("style.css")->bytes) +
         "</style></template>\n<script type=\"application/json\" id=\"pictures\">" + data +
         "]</script>\n<script type=\"module\">\n" + bundled() + "</script>\n";
}

}  // namespace capstan::lab
