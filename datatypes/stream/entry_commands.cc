// The stream commands that add, read and delete entries.
#include <algorithm>
#include <optional>
#include <utility>

#include "datatypes/stream/commands.h"

namespace capstan::stream {
namespace {

// The options of XADD and XTRIM.
struct Trimming {
  std::optional<std::int64_t> max_length, limit;
  std::optional<Id> min_id;
  bool approximate = false, creates = true;
  std::size_t end = 2;  // of the options

  bool any() const { return max_length || min_id; }
};

// Reads MAXLEN or MINID at `out.end`, and leaves `out.end` at the threshold.
Parsed<void> parse_threshold(const Args& args, Trimming& out) {
  if (out.any()) {
    return invalid(
        "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
  }
  const bool by_length = data::is(args[out.end++], "maxlen");
  if (out.end + 1 < args.size() && (args[out.end] == "~" || args[out.end] == "=")) {
    out.approximate = args[out.end++] == "~";
  }
  if (!by_length) {
    const Parsed<Id> id = parse_id(args[out.end]);
    if (!id) return std::unexpected(id.error());
    out.min_id = *id;
    return {};
  }
  out.max_length = data::integer(args[out.end]);
  if (!out.max_length) return std::unexpected(bad_integer());
  if (*out.max_length < 0) return invalid("ERR The MAXLEN argument must be >= 0.");
  return {};
}

Parsed<Trimming> parse_trimming(const Args& args, bool adds) {
  Trimming out;
  for (; out.end < args.size(); ++out.end) {
    const std::string& word = args[out.end];
    const bool has_value = out.end + 1 < args.size();
    if (has_value && (data::is(word, "maxlen") || data::is(word, "minid"))) {
      if (auto read = parse_threshold(args, out); !read) return std::unexpected(read.error());
    } else if (has_value && data::is(word, "limit")) {
      out.limit = data::integer(args[++out.end]);
      if (!out.limit) return std::unexpected(bad_integer());
      if (*out.limit < 0) return invalid("ERR The LIMIT argument must be >= 0.");
    } else if (!adds) {
      return std::unexpected(bad_syntax());
    } else if (data::is(word, "nomkstream")) {
      out.creates = false;
    } else {
      break;
    }
  }
  if (out.limit > 0 && !out.any()) {
    return invalid("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
  }
  if (out.limit && !out.approximate) {
    return invalid("ERR syntax error, LIMIT cannot be used without the special ~ option");
  }
  return out;
}

// Redis trims whole nodes of 100 entries with ~. The same step keeps most additions free of a scan.
std::size_t trim(Stream& stream, const Trimming& how) {
  constexpr std::size_t kStep = 100;
  if (!how.any() || how.min_id == kMinId) return 0;
  auto most = static_cast<std::size_t>(how.limit.value_or(how.approximate ? 100 * kStep : 0));
  if (most == 0) most = kAll;
  const std::int64_t length = stream.state().length;
  const auto rounded = [&](std::size_t count) {
    return how.approximate && std::cmp_less(count, length) ? count - count % kStep : count;
  };
  const std::int64_t excess = std::max<std::int64_t>(length - how.max_length.value_or(0), 0);
  std::vector<Id> ids = stream.ids({kMinId, how.min_id ? how.min_id->predecessor() : kMaxId},
                                   rounded(std::min(most, static_cast<std::size_t>(excess))));
  ids.resize(rounded(ids.size()));
  return stream.erase(ids, true);
}

}  // namespace

DataResult xadd(DataStore& store, const Args& args) {
  const Parsed<Trimming> options = parse_trimming(args, true);
  if (!options) return options.error();
  const ByteView text = options->end < args.size() ? ByteView(args[options->end]) : "*";
  const bool counts = text.ends_with("-*") && text.find('-') == text.size() - 2;
  Parsed<Id> id = text == "*" ? kMaxId : parse_id(counts ? text.substr(0, text.size() - 2) : text);
  if (!id) return id.error();
  if (args.size() < options->end + 3 || (args.size() - options->end) % 2 == 0) {
    return data::error("ERR wrong number of arguments for 'xadd' command");
  }
  if (*id == kMinId && !counts) {
    return data::error("ERR The ID specified in XADD must be greater than 0-0");
  }
  Stream stream(store, args[1]);
  if (!stream.usable()) return data::wrong_type();
  if (!stream.exists() && !options->creates) return {};
  const Id last = stream.state().last;
  if (last == kMaxId) {
    return data::error(
        "ERR The stream has exhausted the last possible ID, unable to add more items");
  }
  if (text == "*") id = std::max(Id{static_cast<std::uint64_t>(stream.now())}, last.successor());
  if (counts && id->ms == last.ms) id->sequence = last.sequence + 1;
  if (*id <= last) {
    return data::error(
        "ERR The ID specified in XADD is equal or smaller than the target stream top item");
  }
  stream.append(*id, std::span(args).subspan(options->end + 1));
  trim(stream, *options);
  return {id->text()};
}

// Without LIMIT, approximate trimming erases at most 10,000 rows, whose names repeat the key.
std::uint64_t cost_of_xadd(const Args& args) {
  constexpr std::size_t kChunkKeyBytesMax = 64;
  const Parsed<Trimming> options = parse_trimming(args, true);
  if (!options || !options->any()) return costs::kReadsValue;
  const bool is_chunk =
      options->approximate && !options->limit && args[1].size() <= kChunkKeyBytesMax;
  return is_chunk ? costs::kDeletesChunk : kUnboundedCost;
}

DataResult xtrim(DataStore& store, const Args& args) {
  const Parsed<Trimming> options = parse_trimming(args, false);
  if (!options) return options.error();
  Stream stream(store, args[1]);
  return stream.usable() ? data::number(trim(stream, *options)) : data::wrong_type();
}

DataResult xdel(DataStore& store, const Args& args) {
  Stream stream(store, args[1]);
  if (!stream.exists()) return stream.usable() ? data::number(0) : data::wrong_type();
  const auto ids = parse_ids(std::span(args).subspan(2));
  return ids ? data::number(stream.erase(*ids, false)) : ids.error();
}

DataResult xlen(DataStore& store, const Args& args) {
  const Stream stream(store, args[1]);
  return stream.usable() ? DataResult{stream.state().length} : data::wrong_type();
}

DataResult xrange(DataStore& store, const Args& args) {
  const bool backwards = args[0] == "xrevrange";
  const Parsed<Range> range = parse_range(args[backwards ? 3 : 2], args[backwards ? 2 : 3]);
  if (!range) return range.error();
  std::optional<std::int64_t> count = INT64_MAX;
  for (std::size_t i = 4; i < args.size(); i += 2) {
    if (!data::is(args[i], "count") || i + 1 == args.size()) return bad_syntax();
    count = data::integer(args[i + 1]);
    if (!count) return bad_integer();
  }
  const Stream stream(store, args[1]);
  if (!stream.exists()) return stream.usable() ? DataResult{List()} : data::wrong_type();
  if (*count <= 0) return null_array();
  return {stream.entries(stream.ids(*range, static_cast<std::size_t>(*count), backwards))};
}

DataResult xread(DataStore& store, const Args& args) {
  if (args.size() % 2 != 0 || !data::integer(args[1])) return untranslated(args);
  List found;
  std::string positions;
  for (std::size_t i = 2; i < args.size(); i += 2) {
    const Stream stream(store, args[i]);
    if (!stream.usable()) return data::wrong_type();
    if (args[i + 1] == ">") {
      return data::error(
          "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
          "<consumer> option.");
    }
    const Parsed<Id> after = args[i + 1] == "$" ? stream.state().last : parse_id(args[i + 1]);
    if (!after) return after.error();
    positions += after->text() + ' ';
    if (*after >= stream.state().last) continue;
    List entries = stream.entries(stream.ids(Range::after(*after), count_or_all(args[1])));
    if (!entries.empty()) found.push_back({List{{args[i]}, {std::move(entries)}}});
  }
  return found.empty() ? DataResult{std::move(positions)} : DataResult{std::move(found)};
}

DataResult xsetid(DataStore& store, const Args& args) {
  const Parsed<Id> last = parse_id(args[2]);
  if (!last) return last.error();
  Stream stream(store, args[1]);
  Stream::State state = stream.state();
  for (std::size_t i = 3; i < args.size(); i += 2) {
    if (i + 1 == args.size()) return bad_syntax();
    if (data::is(args[i], "entriesadded")) {
      const auto added = data::integer(args[i + 1]);
      if (!added) return bad_integer();
      if (*added < 0) return data::error("ERR entries_added must be positive");
      state.added = *added;
      continue;
    }
    if (!data::is(args[i], "maxdeletedid")) return bad_syntax();
    const Parsed<Id> deleted = parse_id(args[i + 1]);
    if (!deleted) return deleted.error();
    if (*last < *deleted) {
      return data::error(
          "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    }
    if (*deleted != kMinId) state.max_deleted = *deleted;
  }
  if (!stream.exists())
    return stream.usable() ? data::error("ERR no such key") : data::wrong_type();
  if (!stream.ids(Range::after(*last), 1).empty()) {
    return data::error("ERR The ID specified in XSETID is smaller than the target stream top item");
  }
  if (state.added < state.length) {
    return data::error(
        "ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  state.last = *last;
  stream.save(state, "xsetid");
  return {DataWord{"OK"}};
}

}  // namespace capstan::stream
