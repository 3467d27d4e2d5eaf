#include "cli/copy_database.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/util/check.h"

namespace capstan::node::redis_copy {
namespace {

// A longer key or member may exceed a limit that only copy_key() checks.
constexpr std::size_t kNameBytes = 16 << 10;
// The values of a page may exceed its intended size by this factor. The rest goes to copy_key().
constexpr std::uint64_t kPagesLoadedMax = 8;

// The target reads a whole page back in one pipeline, so its free memory also bounds a page.
Pager::Bounds scan_bounds(const Task& task) {
  constexpr std::uint64_t kKeysMax = 2'000;
  constexpr std::uint64_t kUnmeasuredKeyBytes = 1 << 10;
  Reader& source = task.source.reader();
  const std::uint64_t keys_max =
      source.has_scripts() ? kKeysMax
                           : std::min(kKeysMax, source.page_bytes() / kUnmeasuredKeyBytes);
  return {.count_max = keys_max,
          .first_count = 8,
          .page_bytes = std::min(kPageBytes, task.target.reader().reply_bytes() / 2)};
}

class PageCopy {
 public:
  PageCopy(const Task& task, const ResultSink& sink)
      : task_(task), target_(task.target.connection()), sink_(sink) {}

  // Sends the writes of a page, without using the source. finish() must follow before the next
  // page.
  void start(std::vector<Value> page) {
    CAPSTAN_ASSERT(sent_.empty());
    page_ = std::move(page);
    std::erase_if(page_, [&](const Value& value) {
      if (is_small(value)) return false;
      singles_.emplace_back(value);
      return true;
    });
    overwrites_ = false;
    if (task_.action == Action::kVerify && task_.target.is_capstan()) drop_equal_strings();
    if (!page_.empty() && (task_.action == Action::kVerify || !target_lacks_page())) compare_page();
    for (Values rest = page_; !rest.empty();) {
      std::size_t count = 0;
      for (std::size_t bytes = 0; count < rest.size() && bytes < kCommandBytes; ++count)
        bytes += rest[count].bytes();
      submit(rest.first(count));
      rest = rest.subspan(count);
    }
    target_.flush();
  }

  void finish() {
    while ((!sent_.empty() || !refused_.empty()) && task_.failed_server() == nullptr) {
      for (const Transaction& transaction : std::exchange(sent_, {})) collect(transaction);
      for (const Values values : std::exchange(refused_, {})) {
        if (values.size() == 1) {
          singles_.emplace_back(values[0]);
        } else {
          submit(values.first(values.size() / 2));
          submit(values.subspan(values.size() / 2));
        }
      }
    }
    Task rewrite = task_;
    rewrite.replace = true;
    copy_each(rewrite, std::exchange(unverified_, {}));
    copy_each(task_, std::exchange(singles_, {}));
  }

  void report(const std::string& key, const KeyResult& result) const {
    if (task_.failed_server() == nullptr) sink_(key, result);
  }

 private:
  using Values = std::span<const Value>;
  struct Transaction {
    Values values;
    std::size_t replies;  // up to that of EXEC
  };

  static bool is_string(const Value& value) { return value.type->id == KeyType::kString; }

  bool is_small(const Value& value) const {
    if (value.state != Value::State::kLoaded) return false;
    return value.bytes() <= kCommandBytes &&
           value.key.size() + longest_member(*value.type, value.words).size() <= kNameBytes &&
           !task_.same_expiry(value.expiry_ms, kUnfinishedExpiryMs) &&
           !find_obstacle(task_, value, value.bytes(), value.bytes());
  }

  void copy_each(const Task& task, const std::vector<KnownKey>& keys) const {
    for (const KnownKey& key : keys) {
      if (task.failed_server() == nullptr) report(key.name, copy_key(task, key));
    }
  }

  bool target_lacks_page() {
    std::vector<ByteView> command{"EXISTS"};
    for (const Value& value : page_) command.push_back(value.key);
    target_.send_views(command);
    const OwnedReply count = target_.read();
    return count.is_integer() && count.integer() == 0;
  }

  // Capstan limits its own replies, so the sizes that compare_page() reads first are not needed.
  void drop_equal_strings() {
    std::vector<ByteView> command{"MGET"};
    for (const Value& value : page_) {
      if (is_string(value)) command.push_back(value.key);
    }
    if (command.size() == 1) return;
    target_.send_views(command);
    for (const ByteView key : std::span(command).subspan(1)) request_expiry(task_.target, key);
    const OwnedReply texts = target_.read();
    std::vector<Value> kept;
    std::size_t next = 0;
    for (Value& value : page_) {
      const ReplyView text = is_string(value) ? texts[next++] : ReplyView(nullptr);
      if (is_string(value) && task_.same_expiry(value.expiry_ms, read_expiry(task_.target)) &&
          text.is_text() && text.text() == value.words[0]) {
        report(value.key, {Verdict::kEqual, {}, value.expiry_ms});
      } else {
        kept.push_back(std::move(value));
      }
    }
    page_ = std::move(kept);
  }

  // Keeps only the values that are to be written.
  void compare_page() {
    Words keys;
    for (const Value& value : page_) keys.push_back(value.key);
    const std::vector<Value> others =
        read_values(task_.target, std::move(keys), kPagesLoadedMax * kPageBytes);
    std::vector<Value> kept;
    for (std::size_t i = 0; i < page_.size(); ++i) {
      Value& value = page_[i];
      const Value& other = others[i];
      const bool loaded = other.state == Value::State::kLoaded;
      if (loaded && other.type == value.type && same_contents(value, other.words) &&
          task_.same_expiry(value.expiry_ms, other.expiry_ms)) {
        report(value.key, {Verdict::kEqual, {}, value.expiry_ms});
      } else if (task_.action != Action::kVerify &&
                 (other.state == Value::State::kAbsent || (loaded && task_.replace))) {
        overwrites_ |= loaded;
        kept.push_back(std::move(value));
      } else {
        singles_.emplace_back(value);
      }
    }
    page_ = std::move(kept);
  }

  void submit(Values values) {
    if (task_.action == Action::kDryRun) return rehearse(values);
    const std::size_t before = target_.outstanding();
    target_.send({"MULTI"});
    send_writes(values);
    target_.send({"EXEC"});
    sent_.push_back({values, target_.outstanding() - before});

    std::vector<ByteView> strings{"MGET"};
    for (const Value& value : values) {
      if (is_string(value)) strings.push_back(value.key);
    }
    if (strings.size() > 1) target_.send_views(strings);
    for (const Value& value : values) {
      if (!is_string(value)) request_contents(task_.target, value);
      if (value.expiry_ms != kNoExpiry) request_expiry(task_.target, value.key);
    }
  }

  void rehearse(Values values) {
    if (target_.call({"MULTI"}).is_error()) return refused_.push_back(values);
    send_writes(values);
    target_.send({"DISCARD"});
    if (!target_.acknowledge(target_.outstanding())) return refused_.push_back(values);
    for (const Value& value : values) report(value.key, {Verdict::kCopied, {}, value.expiry_ms});
  }

  void send_writes(Values values) {
    std::vector<ByteView> strings{"MSET"};
    for (const Value& value : values) {
      const bool expires = value.expiry_ms != kNoExpiry, counts = needs_increment(task_, value);
      if (!is_string(value) || counts) {
        if (overwrites_) target_.send({"DEL", value.key});
        target_.send({counts ? "INCRBY" : value.type->write, value.key}, value.words);
        if (expires) target_.send({"PEXPIREAT", value.key, std::to_string(value.expiry_ms)});
      } else if (expires) {
        target_.send({"SET", value.key, value.words[0], "PXAT", std::to_string(value.expiry_ms)});
      } else {
        strings.insert(strings.end(), {value.key, value.words[0]});
      }
    }
    if (strings.size() > 1) target_.send_views(strings);
  }

  void collect(const Transaction& transaction) {
    for (std::size_t i = 1; i < transaction.replies; ++i) target_.read();
    const bool applied = target_.read().is_array();
    if (!applied) refused_.push_back(transaction.values);
    const OwnedReply strings =
        std::ranges::any_of(transaction.values, is_string) ? target_.read() : OwnedReply(nullptr);
    std::size_t next_string = 0;
    for (const Value& value : transaction.values) {
      bool same = false;
      if (is_string(value)) {
        const ReplyView stored = strings[next_string++];
        same = stored.is_text() && stored.text() == value.words[0];
      } else if (const Result<Words> stored = read_contents(task_.target, *value.type)) {
        same = same_contents(value, *stored);
      }
      if (value.expiry_ms != kNoExpiry)
        same &= task_.same_expiry(value.expiry_ms, read_expiry(task_.target));
      if (applied && same) report(value.key, {Verdict::kCopied, {}, value.expiry_ms});
      if (applied && !same) unverified_.emplace_back(value);
    }
  }

  const Task& task_;
  Connection& target_;
  const ResultSink& sink_;
  std::vector<Value> page_;
  bool overwrites_ = false;        // the target has a key of `page_`
  std::vector<Transaction> sent_;  // these and `refused_` point into `page_`
  std::vector<Values> refused_;
  std::vector<KnownKey> singles_;
  std::vector<KnownKey> unverified_;  // written by this run, which may therefore replace them
};

}  // namespace

Status copy_database(const Task& task, std::int64_t target_database, const std::string& pattern,
                     const ResultSink& sink) {
  Connection& source = task.source.connection();
  const Status selected = task.target.select(target_database);
  PageCopy pages(task, sink);
  const Pager::Bounds bounds = scan_bounds(task);
  Pager pager(task.source.reader(), nullptr, bounds);
  std::string cursor = "0";
  do {
    const Result<OwnedReply> page = pager.next([&](std::size_t count) {
      return Words{"SCAN", cursor, "MATCH", pattern, "COUNT", std::to_string(count)};
    });
    if (!page || !(*page)[1].is_array()) {
      pages.finish();
      return page ? page->error() : std::unexpected(page.error());
    }
    cursor = (*page)[0].text();
    // SCAN can repeat a key. The order also keeps the keys of a keyspace together.
    Words keys = (*page)[1].words();
    std::ranges::sort(keys);
    keys.erase(std::ranges::unique(keys).begin(), keys.end());
    if (!selected) {
      for (const std::string& key : std::exchange(keys, {})) {
        pages.report(key, {Verdict::kUnsupported, selected.error().context});
      }
    }
    const std::uint64_t before = source.bytes_read();
    std::vector<Value> values =
        read_values(task.source, std::move(keys), kPagesLoadedMax * bounds.page_bytes);
    pager.add_bytes(source.bytes_read() - before);
    pages.finish();
    if (task.failed_server() != nullptr) return {};
    pages.start(std::move(values));
  } while (cursor != "0");
  pages.finish();
  return {};
}

}  // namespace capstan::node::redis_copy
