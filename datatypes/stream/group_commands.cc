// The stream commands that change consumer groups.
#include <algorithm>
#include <optional>
#include <utility>

#include "datatypes/stream/commands.h"
#include "datatypes/stream/consumer_group.h"

namespace capstan::stream {
namespace {

std::int64_t one_more(std::int64_t count) { return std::min(count, INT64_MAX - 1) + 1; }

struct GroupOptions {
  bool creates_stream = false;
  std::optional<std::int64_t> entries_read;
};

Parsed<GroupOptions> parse_group_options(const Args& args) {
  GroupOptions out;
  for (std::size_t i = 5; i < args.size(); ++i) {
    if (data::is(args[1], "create") && data::is(args[i], "mkstream")) {
      out.creates_stream = true;
    } else if (data::is(args[i], "entriesread") && i + 1 < args.size()) {
      const auto read = data::integer(args[++i]);
      if (!read) return std::unexpected(bad_integer());
      if (*read < -1) return invalid("ERR value for ENTRIESREAD must be positive or -1");
      out.entries_read = *read < 0 ? std::nullopt : read;
    } else {
      return std::unexpected(bad_subcommand(args));
    }
  }
  return out;
}

// XGROUP CREATE and SETID.
DataResult position_group(Stream& stream, ConsumerGroup& group, const std::string& text,
                          const GroupOptions& options, bool creates) {
  Parsed<Id> id = creates ? parse_id(text) : parse_position(text);
  if (text == "$") id = stream.state().last;
  if (!id) return id.error();
  if (creates && group.exists()) return data::error("BUSYGROUP Consumer Group name already exists");
  stream.save(stream.state(), creates ? "xgroup-create" : "xgroup-setid");
  group.set_position(*id, options.entries_read);
  return {DataWord{"OK"}};
}

// What XCLAIM and XAUTOCLAIM do with each entry.
struct Claim {
  const std::string& consumer;
  std::int64_t min_idle, time;
  std::optional<std::int64_t> count = {};
  bool forces = false, ids_only = false;
  Id last = {};
  List claimed = {}, deleted = {};

  void take(Stream& stream, ConsumerGroup& group, Id id) {
    if (!stream.contains(id)) {
      if (group.acknowledge(id)) deleted.push_back({id.text()});
      return;
    }
    const std::optional<ConsumerGroup::Delivery> before = group.delivery(id);
    if (before ? min_idle > 0 && stream.now() - before->time < min_idle : !forces) return;
    if (claimed.empty()) group.touch(consumer);
    const std::int64_t earlier = before ? before->count : 1;
    group.deliver(id, {consumer, time, count.value_or(ids_only ? earlier : one_more(earlier))});
    claimed.push_back(ids_only ? DataResult{id.text()} : stream.entry(id));
  }
};

Parsed<void> parse_claim_value(const std::string& name, const std::string& text, std::int64_t now,
                               Claim& claim) {
  if (data::is(name, "lastid")) {
    const Parsed<Id> id = parse_id(text);
    if (!id) return std::unexpected(id.error());
    claim.last = *id;
    return {};
  }
  const bool idle = data::is(name, "idle"), retries = data::is(name, "retrycount");
  if (!idle && !retries && !data::is(name, "time")) {
    return invalid("ERR Unrecognized XCLAIM option '" + name + "'");
  }
  const auto value = data::integer(text);
  if (!value) return invalid("ERR Invalid " + name + " option argument for XCLAIM");
  if (retries) {
    claim.count = *value < 0 ? std::nullopt : value;
  } else if (*value < 0 || *value > now) {
    claim.time = now;
  } else {
    claim.time = idle ? now - *value : *value;
  }
  return {};
}

// Returns the entries of one stream for XREADGROUP. `after` is nullopt for new entries.
List read_as_consumer(Stream& stream, const Args& args, std::optional<Id> after) {
  const std::string& consumer = args[3];
  ConsumerGroup group(stream, args[2]);
  const std::size_t limit = count_or_all(args[1]);
  const std::vector<Id> ids =
      after ? group.pending(&consumer, Range::after(*after), limit) : group.advance(limit);
  if (!after && ids.empty()) return {};
  group.touch(consumer);
  for (const Id id : ids) {
    if (after ? !stream.contains(id) : !args[4].empty()) continue;
    const auto before = after ? group.delivery(id) : std::nullopt;
    group.deliver(id, {consumer, stream.now(), before ? one_more(before->count) : 1});
  }
  return stream.entries(ids);
}

}  // namespace

DataResult xgroup(DataStore& store, const Args& args) {
  const auto is = [&](std::string_view name) { return data::is(args[1], name); };
  const bool positions = (is("create") || is("setid")) && args.size() >= 5;
  const bool names_consumer = (is("createconsumer") || is("delconsumer")) && args.size() == 5;
  const bool destroys = is("destroy") && args.size() == 4;
  if (!positions && !names_consumer && !destroys) return bad_subcommand(args);
  const Parsed<GroupOptions> options = parse_group_options(args);
  if (!options) return options.error();
  Stream stream(store, args[2]);
  if (!stream.usable()) return data::wrong_type();
  if (!stream.exists() && !options->creates_stream) {
    return data::error(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
        "use the MKSTREAM option to create an empty stream automatically.");
  }
  ConsumerGroup group(stream, args[3]);
  if (!group.exists() && !is("create")) {
    return destroys ? data::number(0) : no_group(args[2], args[3]);
  }
  if (positions) return position_group(stream, group, args[4], *options, is("create"));
  if (is("createconsumer")) {
    const bool is_new = !group.consumer(args[4]);
    if (is_new) group.touch(args[4]);
    return data::number(is_new ? 1 : 0);
  }
  const data::EventScope scope(store, destroys ? "xgroup-destroy" : "xgroup-delconsumer");
  if (!destroys) return data::number(group.remove_consumer(args[4]));
  group.destroy();
  return data::number(1);
}

DataResult xreadgroup(DataStore& store, const Args& args) {
  constexpr std::size_t kFirstKey = 5;
  if (args.size() % 2 == 0 || !data::integer(args[1])) return untranslated(args);
  std::vector<std::optional<Id>> positions;
  for (std::size_t i = kFirstKey; i < args.size(); i += 2) {
    Stream stream(store, args[i]);
    if (!stream.usable()) return data::wrong_type();
    if (!ConsumerGroup(stream, args[2]).exists()) {
      return no_key_or_group(args[i], args[2], " in XREADGROUP with GROUP option");
    }
    if (args[i + 1] == "$") {
      return data::error(
          "ERR The $ ID is meaningless in the context of XREADGROUP. Use > or an ID");
    }
    const Parsed<Id> after = args[i + 1] == ">" ? kMaxId : parse_id(args[i + 1]);
    if (!after) return after.error();
    positions.push_back(*after == kMaxId ? std::nullopt : std::optional(*after));
  }
  List found;
  for (std::size_t i = 0; i < positions.size(); ++i) {
    const std::string& key = args[kFirstKey + 2 * i];
    Stream stream(store, key);
    List entries = read_as_consumer(stream, args, positions[i]);
    if (positions[i] || !entries.empty()) found.push_back({List{{key}, {std::move(entries)}}});
  }
  return found.empty() ? DataResult{} : DataResult{std::move(found)};
}

DataResult xack(DataStore& store, const Args& args) {
  Stream stream(store, args[1]);
  if (!stream.usable()) return data::wrong_type();
  ConsumerGroup group(stream, args[2]);
  if (!group.exists()) return data::number(0);
  const auto ids = parse_ids(std::span(args).subspan(3));
  if (!ids) return ids.error();
  std::size_t count = 0;
  for (const Id id : *ids) count += group.acknowledge(id) ? 1 : 0;
  return data::number(count);
}

DataResult xclaim(DataStore& store, const Args& args) {
  Stream stream(store, args[1]);
  if (!stream.usable()) return data::wrong_type();
  ConsumerGroup group(stream, args[2]);
  if (!group.exists()) return no_key_or_group(args[1], args[2]);
  const auto min_idle = data::integer(args[4]);
  if (!min_idle) return data::error("ERR Invalid min-idle-time argument for XCLAIM");
  std::vector<Id> ids;
  std::size_t i = 5;
  for (; i < args.size() && parse_id(args[i]); ++i) ids.push_back(*parse_id(args[i]));
  Claim claim{args[3], *min_idle, stream.now()};
  for (; i < args.size(); ++i) {
    const std::string& name = args[i];
    if (data::is(name, "force")) {
      claim.forces = true;
    } else if (data::is(name, "justid")) {
      claim.ids_only = true;
    } else if (++i == args.size()) {
      return data::error("ERR Unrecognized XCLAIM option '" + name + "'");
    } else if (auto read = parse_claim_value(name, args[i], stream.now(), claim); !read) {
      return read.error();
    }
  }
  if (claim.last > group.last_delivered()) group.set_position(claim.last, group.entries_read());
  for (const Id id : ids) claim.take(stream, group, id);
  return {std::move(claim.claimed)};
}

DataResult xautoclaim(DataStore& store, const Args& args) {
  constexpr std::size_t kAttemptsPerEntry = 10;
  const auto min_idle = data::integer(args[4]);
  if (!min_idle) return data::error("ERR Invalid min-idle-time argument for XAUTOCLAIM");
  const Parsed<Range> range = parse_range(args[5], "+");
  if (!range) return range.error();
  Stream stream(store, args[1]);
  Claim claim{args[3], *min_idle, stream.now()};
  std::size_t count = 100;
  for (std::size_t i = 6; i < args.size(); ++i) {
    if (data::is(args[i], "justid")) {
      claim.ids_only = true;
      continue;
    }
    if (!data::is(args[i], "count") || i + 1 == args.size()) return bad_syntax();
    count = count_or_all(args[++i]);
    if (count > INT64_MAX / kIdBytes) return data::error("ERR COUNT must be > 0");
  }
  if (!stream.usable()) return data::wrong_type();
  ConsumerGroup group(stream, args[2]);
  if (!group.exists()) return no_key_or_group(args[1], args[2]);
  const std::size_t attempts = kAttemptsPerEntry * count;
  const std::vector<Id> ids = group.pending(nullptr, *range, attempts + 1);
  std::size_t at = 0;
  while (at < std::min(ids.size(), attempts) &&
         claim.claimed.size() + claim.deleted.size() < count) {
    claim.take(stream, group, ids[at++]);
  }
  const Id cursor = at < ids.size() ? ids[at] : kMinId;
  return {List{{cursor.text()}, {std::move(claim.claimed)}, {std::move(claim.deleted)}}};
}

}  // namespace capstan::stream
