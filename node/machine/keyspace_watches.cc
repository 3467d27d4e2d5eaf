#include "node/machine/keyspace_watches.h"

#include <string>
#include <utility>
#include <vector>

#include "engine/router.h"

namespace capstan::node {

void KeyspaceWatches::refuse(std::string why) {
  WatchMessage no;
  no.id = -1;
  no.created = no.canceled = true;
  no.cancel_reason = std::move(why);
  said_.push_back(std::move(no));
  options_.ready();
}

void KeyspaceWatches::end_stream(Refusal why) {
  said_.emplace_back().end = std::move(why);
  ended_ = true;
  options_.ready();
}

void KeyspaceWatches::create(WatchRequest request) {
  if (ended_) return;
  const KeyspaceRules* rules = from_.rules();
  if (rules == nullptr) {
    return end_stream(
        {Reason::kRecovering, "refused: the keyspace list is not loaded yet; retry shortly"});
  }
  KeyRange range = request.range;
  if (range.key.empty()) range.key = std::string(1, '\0');
  std::vector<RangePart> parts;
  for (const KeyRange& watched : watched_ranges(range, options_.skips_databases)) {
    for (RangePart& part : parts_of(*rules, watched)) {
      if (parts.empty() || parts.back().rule->group() != part.rule->group()) {
        parts.push_back(std::move(part));
      }
    }
  }
  const KeyspaceRule& rule = *parts.front().rule;
  if (parts.size() > 1) {
    return refuse("refused: the range spans the keyspaces \"" + rule.prefix + "\" and \"" +
                  parts[1].rule->prefix +
                  "\", which have independent revisions; watch each separately");
  }
  if (auto why = from_.refusal(rule, options_.caller)) return end_stream(*std::move(why));
  if (rule.group() == own_group_) return own_->create(std::move(request));
  Engine* engine = from_.engine_of(rule.epoch);
  if (engine == nullptr) {
    return end_stream({Reason::kRecovering, "refused: \"" + rule.prefix +
                                                "\" is not open on this node yet; retry shortly"});
  }
  const auto [at, is_new] = others_.try_emplace(rule.epoch);
  Other& other = at->second;
  if (is_new) other.stream = engine->watch(options_);
  if (request.id == 0) {
    request.id = static_cast<std::int64_t>(rule.epoch.value << 32) + ++other.last;
  }
  other.ids.insert(request.id);
  other.stream->create(std::move(request));
}

void KeyspaceWatches::cancel(std::int64_t id) {
  own_->cancel(id);
  for (auto& [epoch, other] : others_) {
    if (other.ids.contains(id)) other.stream->cancel(id);
  }
}

// Where several groups are watched no revision says how far all of them are: then nothing is said.
void KeyspaceWatches::ask_progress() {
  if (others_.empty()) return own_->ask_progress();
  if (options_.key_events && others_.size() == 1) others_.begin()->second.stream->ask_progress();
}

std::optional<WatchMessage> KeyspaceWatches::next() {
  if (!said_.empty()) {
    WatchMessage message = std::move(said_.front());
    said_.pop_front();
    return message;
  }
  if (ended_) return std::nullopt;
  while (std::optional<WatchMessage> message = own_->next()) {
    // A withheld progress reply can arrive after a watch on another group was added.
    const bool is_progress = message->id == -1 && !message->created && !message->end;
    if (!is_progress || others_.empty() || options_.key_events) return message;
  }
  for (auto at = others_.begin(); at != others_.end();) {
    auto& [epoch, other] = *at;
    if (std::optional<WatchMessage> message = next_of(epoch, other)) return message;
    at = other.ids.empty() ? others_.erase(at) : std::next(at);
  }
  return std::nullopt;
}

// The end of a group is that of its watches, and of nothing else.
std::optional<WatchMessage> KeyspaceWatches::next_of(Epoch epoch, Other& other) {
  std::optional<WatchMessage> message = other.stream->next();
  const bool over = message ? message->end.has_value() : from_.engine_of(epoch) == nullptr;
  if (over && !other.ids.empty()) {
    const std::string why =
        message ? message->end->detail : "the keyspace switched mode or was dropped";
    for (const std::int64_t id : std::exchange(other.ids, {})) {
      WatchMessage end;
      end.id = id;
      end.canceled = true;
      end.cancel_reason = why;
      said_.push_back(std::move(end));
    }
    return next();
  }
  if (over) return std::nullopt;
  if (message && message->canceled) other.ids.erase(message->id);
  return message;
}

}  // namespace capstan::node
