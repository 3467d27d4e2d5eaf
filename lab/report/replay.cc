#include "lab/report/replay.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "web/files.h"

namespace capstan::lab {
namespace {

using Json = nlohmann::ordered_json;

constexpr long long kIntervalMs = 350;

constexpr const char* kOfNode[] = {"keys",   "role",    "term",   "applied",   "digest",
                                   "vector", "voters",  "quorum", "reachable", "reads",
                                   "writes", "refused", "unknown"};
constexpr const char* kOfPeer[] = {
    "name", "self", "reachable", "lacks_keys", "round_trip_micros", "last_heard_ago_micros"};

template <std::size_t n>
Json only(const Json& from, const char* const (&names)[n]) {
  Json out = Json::object();
  for (const char* name : names) {
    if (from.contains(name)) out[name] = from[name];
  }
  return out;
}

Json shortened(const Json& node) {
  Json out{{"name", node.value("name", "")}, {"silent_ms", node.value("silent_ms", -1)}};
  const auto reply = node.find("reply");
  if (reply == node.end() || !reply->is_object() || !reply->contains("status")) {
    out["reply"] = nullptr;
    return out;
  }
  const Json& status = (*reply)["status"];
  Json kept = only(status, kOfNode);
  for (const Json& peer : status.value("peers", Json::array()))
    kept["peers"].push_back(only(peer, kOfPeer));
  out["reply"]["status"] = std::move(kept);
  return out;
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

// At first the node that is looked at has not heard of the others.
bool has_heard_all(const Json& picture) {
  return std::ranges::all_of(picture.value("groups", Json::array()), [](const Json& group) {
    return std::ranges::none_of(group.value("nodes", Json::array()), [](const Json& node) {
      return node.value("reply", Json()).is_null();
    });
  });
}

}  // namespace

void PictureLog::take(std::string_view piece) {
  rest_ += piece;
  for (std::size_t end; (end = rest_.find("\n\n")) != std::string::npos; rest_.erase(0, end + 2)) {
    constexpr std::string_view kData = "data: ";
    if (!rest_.starts_with(kData)) continue;
    const Json picture =
        Json::parse(rest_.begin() + kData.size(), rest_.begin() + static_cast<std::ptrdiff_t>(end),
                    nullptr, false);
    if (!picture.is_object()) continue;
    if (!first_ && !has_heard_all(picture)) continue;
    const long long at = picture.value("at", 0LL);
    if (first_ && at - last_ < kIntervalMs) continue;
    if (!first_) first_ = at;
    last_ = at;
    Json out{{"at", at - *first_}, {"groups", Json::array()}};
    for (const Json& group : picture.value("groups", Json::array())) {
      Json kept{{"mode", group.value("mode", "")},
                {"keyspace", group.value("keyspace", "")},
                {"nodes", Json::array()}};
      for (const Json& node : group.value("nodes", Json::array()))
        kept["nodes"].push_back(shortened(node));
      out["groups"].push_back(std::move(kept));
    }
    pictures_.push_back(out.dump(-1, ' ', false, Json::error_handler_t::replace));
  }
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
