#include "cli/copy_stream.h"

#include <charconv>
#include <optional>
#include <utility>
#include <vector>

namespace capstan::node::redis_copy {
namespace {

using EntryId = std::pair<std::uint64_t, std::uint64_t>;

std::optional<EntryId> parse_entry_id(ByteView text) {
  EntryId id;
  const char* const end = text.data() + text.size();
  const char* const dash = std::from_chars(text.data(), text.data() + text.size(), id.first).ptr;
  if (dash == end || std::from_chars(dash + 1, end, id.second).ptr != end) return std::nullopt;
  return id;
}

std::string entry_id_text(EntryId id) {
  return std::to_string(id.first) + "-" + std::to_string(id.second);
}

// Iterates over the entries of a stream, or over the pending entries of one group.
struct EntryCursor {
  Pager pager;
  std::optional<std::string> group = {};
  std::optional<EntryId> id = {};  // of item(); empty before the start and at the end
  OwnedReply page{nullptr};
  std::size_t index = 0;

  ReplyView item() const { return page[index]; }

  Status advance(const std::string& key) {
    const std::optional<EntryId> last = std::exchange(id, std::nullopt);
    if (++index >= page.size()) {
      if (last && (page.size() < pager.count() || *last == EntryId{UINT64_MAX, UINT64_MAX}))
        return {};
      // Exclusive ranges would require Redis 6.2.
      const std::string from =
          last ? entry_id_text(
                     {last->first + (last->second == UINT64_MAX ? 1 : 0), last->second + 1})
               : "-";
      Result<OwnedReply> next = pager.next([&](std::size_t count) {
        return group ? Words{"XPENDING", key, *group, from, "+", std::to_string(count)}
                     : Words{"XRANGE", key, from, "+", "COUNT", std::to_string(count)};
      });
      if (!next) return std::unexpected(next.error());
      page = *std::move(next);
      index = 0;
      if (page.is_array() && page.size() == 0) return {};
    }
    id = parse_entry_id(item()[0].text());
    return id > last ? Status() : page.error();
  }
};

// After the first error, the steps do nothing.
class StreamRebuild {
 public:
  StreamRebuild(Reader& reader, const std::string& key, const Pager& pager, const CommandSink& sink)
      : reader_(reader), key_(key), pager_(pager), sink_(sink) {}

  Status run(bool counters) {
    const OwnedReply stream = describe({"XINFO", "STREAM", key_});
    const OwnedReply groups = describe({"XINFO", "GROUPS", key_});
    // Only XGROUP creates a stream without using up an ID.
    emit("XGROUP CREATE", {"copy", "0", "MKSTREAM"});
    emit("XGROUP DESTROY", {"copy"});
    for (std::size_t i = 0; i < groups.size(); ++i) create_group(text_of(groups[i], "name"));
    add_entries();

    Words state{text_of(stream, "last-generated-id")};
    if (counters) {
      state.insert(state.end(),
                   {"ENTRIESADDED", std::to_string(stream.field("entries-added").integer()),
                    "MAXDELETEDID", text_of(stream, "max-deleted-entry-id")});
    }
    emit("XSETID", state);
    for (std::size_t i = 0; i < groups.size(); ++i) {
      Words position{text_of(groups[i], "name"), text_of(groups[i], "last-delivered-id")};
      if (const ReplyView read = groups[i].field("entries-read"); counters && read.is_integer()) {
        position.insert(position.end(), {"ENTRIESREAD", std::to_string(read.integer())});
      }
      emit("XGROUP SETID", position);
    }
    return status_;
  }

 private:
  static std::string text_of(ReplyView map, ByteView name) {
    return std::string(map.field(name).text());
  }

  OwnedReply describe(const Words& command) {
    if (!status_) return OwnedReply(nullptr);
    Result<OwnedReply> reply = reader_.read(&key_, command, false);
    if (reply && reply->is_array()) return *std::move(reply);
    status_ = reply ? reply->error() : std::unexpected(reply.error());
    return OwnedReply(nullptr);
  }
  void emit(ByteView name, const Words& arguments) {
    if (status_) status_ = sink_(name, arguments);
  }
  void advance(EntryCursor& cursor) {
    if (status_) status_ = cursor.advance(key_);
  }

  void create_group(const std::string& group) {
    emit("XGROUP CREATE", {group, "0"});
    const OwnedReply consumers = describe({"XINFO", "CONSUMERS", key_, group});
    for (std::size_t i = 0; i < consumers.size(); ++i) {
      emit("XGROUP CREATECONSUMER", {group, text_of(consumers[i], "name")});
    }
    advance(pending_.emplace_back(EntryCursor{.pager = pager_, .group = group}));
  }

  void add_entries() {
    EntryCursor entries{pager_};
    advance(entries);
    for (bool empty = true; status_;) {
      std::optional<EntryId> next = entries.id;
      for (const EntryCursor& cursor : pending_) {
        if (cursor.id && (!next || cursor.id < next)) next = cursor.id;
      }
      if (!next) return;
      const bool exists = next == entries.id;
      Words entry = exists ? entries.item()[1].words() : Words{"deleted", ""};
      entry.insert(entry.begin(), entry_id_text(*next));
      emit("XADD", entry);
      claim(*next);
      if (exists) {
        empty = false;
        advance(entries);
      } else if (empty) {
        emit("XTRIM", {"MAXLEN", "0"});  // XSETID cannot reset the ID that XDEL would record
      } else {
        emit("XDEL", {entry[0]});
      }
    }
  }

  void claim(EntryId id) {
    for (EntryCursor& cursor : pending_) {
      if (cursor.id != id) continue;
      const ReplyView delivery = cursor.item();  // ID, consumer, idle time, count
      const std::string group = cursor.group.value_or("");
      const std::string count = std::to_string(delivery[3].integer());
      if (delivery[1].text().empty() && delivery[2].integer() < 0) {
        emit("XNACK", {group, "FAIL", "IDS", "1", entry_id_text(id), "RETRYCOUNT", count, "FORCE"});
      } else {
        emit("XCLAIM",
             {group, std::string(delivery[1].text()), "0", entry_id_text(id), "FORCE", "JUSTID",
              "RETRYCOUNT", count, "IDLE", std::to_string(delivery[2].integer())});
      }
      advance(cursor);
    }
  }

  Reader& reader_;
  const std::string& key_;
  const Pager& pager_;
  const CommandSink& sink_;
  std::vector<EntryCursor> pending_;
  Status status_;
};

}  // namespace

Status rebuild_stream(Reader& reader, const std::string& key, const Pager& pager, bool counters,
                      const CommandSink& sink) {
  return StreamRebuild(reader, key, pager, sink).run(counters);
}

std::span<const std::string> without_idle_time(ByteView name,
                                               std::span<const std::string> arguments) {
  return name == "XCLAIM" ? arguments.first(arguments.size() - 1) : arguments;
}

}  // namespace capstan::node::redis_copy
