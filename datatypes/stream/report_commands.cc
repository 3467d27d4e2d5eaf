// XINFO and XPENDING.
#include <algorithm>
#include <initializer_list>
#include <optional>
#include <utility>

#include "datatypes/stream/commands.h"
#include "datatypes/stream/consumer_group.h"

namespace capstan::stream {
namespace {

std::optional<std::int64_t> request_time(const Args& args) {
  return args.back().starts_with("now=") ? data::integer(args.back().substr(4)) : std::nullopt;
}

using Fields = std::initializer_list<std::pair<const char*, DataResult>>;

DataResult map_of(Fields fields, List out = {}) {
  for (const auto& [name, value] : fields) {
    out.push_back({DataWord{name}});
    out.push_back(value);
  }
  return {std::move(out)};
}

DataResult number_or_nil(std::optional<std::int64_t> value) {
  return value ? DataResult{*value} : DataResult{};
}

// The last argument is the time of the request.
std::int64_t idle_since(std::int64_t time, const Args& args) {
  return std::max(request_time(args).value_or(0), time) - time;
}

DataResult full_pending(const ConsumerGroup& group, const std::string* owner, std::size_t limit) {
  List all;
  for (const Id id : group.pending(owner, {}, limit)) {
    const auto delivery = group.delivery(id).value_or(ConsumerGroup::Delivery());
    List one{{id.text()}, {delivery.consumer}, {delivery.time}, {delivery.count}};
    if (owner != nullptr) one.erase(one.begin() + 1);
    all.push_back({std::move(one)});
  }
  return {std::move(all)};
}

DataResult full_group(Stream& stream, const std::string& name, std::size_t limit) {
  const ConsumerGroup group(stream, name);
  List consumers;
  for (const std::string& each : group.consumers()) {
    const auto consumer = group.consumer(each).value_or(ConsumerGroup::Consumer());
    consumers.push_back(map_of({{"name", {each}},
                                {"seen-time", {consumer.seen_at}},
                                {"pel-count", {consumer.pending}},
                                {"pending", full_pending(group, &each, limit)}}));
  }
  return map_of({{"name", {name}},
                 {"last-delivered-id", {group.last_delivered().text()}},
                 {"entries-read", number_or_nil(group.entries_read())},
                 {"lag", number_or_nil(group.lag())},
                 {"pel-count", {group.pending_count()}},
                 {"pending", full_pending(group, nullptr, limit)},
                 {"consumers", {std::move(consumers)}}});
}

// `full` is the number of items in each list. There is no radix tree, but clients expect its size.
DataResult describe_stream(Stream& stream, std::optional<std::size_t> full) {
  const Stream::State& state = stream.state();
  List head = std::get<List>(map_of({{"length", {state.length}},
                                     {"radix-tree-keys", data::number(0)},
                                     {"radix-tree-nodes", data::number(0)},
                                     {"last-generated-id", {state.last.text()}},
                                     {"max-deleted-entry-id", {state.max_deleted.text()}},
                                     {"entries-added", {state.added}},
                                     {"recorded-first-entry-id", {stream.first().text()}}})
                                 .value);
  const std::vector<std::string> names = ConsumerGroup::names(stream);
  if (full) {
    List groups;
    for (const std::string& name : names) groups.push_back(full_group(stream, name, *full));
    return map_of({{"entries", {stream.entries(stream.ids({}, *full))}}, {"groups", {groups}}},
                  std::move(head));
  }
  const auto edge = [&](bool backwards) {
    return state.length == 0 ? DataResult{} : stream.entry(stream.ids({}, 1, backwards).at(0));
  };
  return map_of({{"groups", data::number(names.size())},
                 {"first-entry", edge(false)},
                 {"last-entry", edge(true)}},
                std::move(head));
}

DataResult describe_groups(Stream& stream) {
  List all;
  for (const std::string& name : ConsumerGroup::names(stream)) {
    const ConsumerGroup group(stream, name);
    all.push_back(map_of({{"name", {name}},
                          {"consumers", data::number(group.consumers().size())},
                          {"pending", {group.pending_count()}},
                          {"last-delivered-id", {group.last_delivered().text()}},
                          {"entries-read", number_or_nil(group.entries_read())},
                          {"lag", number_or_nil(group.lag())}}));
  }
  return {std::move(all)};
}

DataResult describe_consumers(Stream& stream, const Args& args) {
  const ConsumerGroup group(stream, args[3]);
  if (!group.exists()) return no_group(args[2], args[3]);
  List all;
  for (const std::string& name : group.consumers()) {
    const auto consumer = group.consumer(name).value_or(ConsumerGroup::Consumer());
    all.push_back(map_of({{"name", {name}},
                          {"pending", {consumer.pending}},
                          {"idle", {idle_since(consumer.seen_at, args)}}}));
  }
  return {std::move(all)};
}

DataResult pending_summary(const ConsumerGroup& group) {
  if (group.pending_count() == 0) return {List{data::number(0), {}, {}, null_array()}};
  List owners;
  for (const std::string& name : group.consumers()) {
    const std::int64_t count = group.consumer(name).value_or(ConsumerGroup::Consumer()).pending;
    if (count > 0) owners.push_back({List{{name}, {std::to_string(count)}}});
  }
  return {List{{group.pending_count()},
               {group.pending(nullptr, {}, 1).at(0).text()},
               {group.pending(nullptr, {}, 1, true).at(0).text()},
               {std::move(owners)}}};
}

struct PendingQuery {
  Range range;
  std::int64_t count = 0, min_idle = 0;
  const std::string* owner = nullptr;
};

// [IDLE ms] start end count [consumer]
Parsed<PendingQuery> parse_pending_query(std::span<const std::string> words) {
  std::optional<std::int64_t> min_idle = 0;
  if (words.size() >= 3 && data::is(words[0], "idle")) {
    min_idle = data::integer(words[1]);
    words = words.subspan(2);
  }
  if (words.size() != 3 && words.size() != 4) return std::unexpected(bad_syntax());
  const auto count = data::integer(words[2]);
  if (!min_idle || !count) return std::unexpected(bad_integer());
  const Parsed<Range> range = parse_range(words[0], words[1]);
  if (!range) return std::unexpected(range.error());
  return PendingQuery{*range, *count, *min_idle, words.size() == 4 ? &words[3] : nullptr};
}

DataResult pending_entries(const ConsumerGroup& group, PendingQuery query, const Args& args) {
  constexpr std::size_t kPage = 64;
  List found;
  for (;;) {
    const std::vector<Id> ids = group.pending(query.owner, query.range, kPage);
    for (const Id id : ids) {
      if (std::ssize(found) >= query.count) return {std::move(found)};
      const auto delivery = group.delivery(id).value_or(ConsumerGroup::Delivery());
      const std::int64_t idle = idle_since(delivery.time, args);
      if (idle < query.min_idle) continue;
      found.push_back({List{{id.text()}, {delivery.consumer}, {idle}, {delivery.count}}});
    }
    if (ids.size() < kPage || ids.back() == kMaxId) return {std::move(found)};
    query.range.first = ids.back().successor();
  }
}

}  // namespace

DataResult xinfo(DataStore& store, const Args& args) {
  constexpr std::size_t kDefaultCount = 10;
  if (!request_time(args)) return untranslated(args);
  const auto options = std::span(args).subspan(3, args.size() - 4);
  Stream stream(store, args[2]);
  if (!stream.exists())
    return stream.usable() ? data::error("ERR no such key") : data::wrong_type();
  if (data::is(args[1], "groups") && options.empty()) return describe_groups(stream);
  if (data::is(args[1], "consumers") && options.size() == 1)
    return describe_consumers(stream, args);
  if (!data::is(args[1], "stream")) return bad_subcommand(args);
  if (options.empty()) return describe_stream(stream, std::nullopt);
  if (!data::is(options[0], "full")) return bad_subcommand(args);
  if (options.size() == 1) return describe_stream(stream, kDefaultCount);
  if (options.size() != 3 || !data::is(options[1], "count")) return bad_subcommand(args);
  const auto count = data::integer(options[2]);
  if (!count) return bad_integer();
  return describe_stream(stream, *count < 0 ? kDefaultCount : count_or_all(options[2]));
}

DataResult xpending(DataStore& store, const Args& args) {
  if (!request_time(args)) return untranslated(args);
  const auto words = std::span(args).subspan(3, args.size() - 4);
  const Parsed<PendingQuery> query = words.empty() ? PendingQuery() : parse_pending_query(words);
  if (!query) return query.error();
  Stream stream(store, args[1]);
  if (!stream.usable()) return data::wrong_type();
  const ConsumerGroup group(stream, args[2]);
  if (!group.exists()) return no_key_or_group(args[1], args[2]);
  return words.empty() ? pending_summary(group) : pending_entries(group, *query, args);
}

}  // namespace capstan::stream
