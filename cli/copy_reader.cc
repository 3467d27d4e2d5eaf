#include "cli/copy_reader.h"

#include <algorithm>
#include <array>
#include <utility>

namespace capstan::node::redis_copy {
namespace {

constexpr std::int64_t kPageBytesMin = 32 << 10;
// A page exists in Lua and in the output buffer, and the allocator rounds both up.
constexpr std::int64_t kPagesInMemory = 4;
constexpr std::int64_t kOverheadBytes = 64 << 10;  // the scripts and the connection's buffers
constexpr std::uint64_t kUnexaminedPageBytes = 128 << 10;
constexpr Micros kMemoryInterval = 100 * kMillisecond;
// An indivisible reply can have several elements, such as one bucket of a hash table.
constexpr std::uint64_t kElementsPerReplyMax = 4;

// The arguments of both scripts are an offset, a size, whether to free memory at once, and the
// command. From Redis 7.4 on, Lua's garbage counts towards `maxmemory`.
//
// Returns the size of the reply, that of its longest string, and the reply if it fits. Lua would
// round an integer from 2^53 on, so such a reply is also left out.
constexpr ByteView kMeasureScript = R"(-- capstan copy-redis
local reply = redis.pcall(unpack(ARGV, 4))
if type(reply) == 'table' and reply.err then return reply end
local size, longest, exact, type = 0, 0, true, type
local function measure(items)
  size = size + 48 * #items
  for i = 1, #items do
    local item = items[i]
    local kind = type(item)
    if kind == 'string' then
      size = size + #item
      if #item > longest then longest = #item end
    elseif kind == 'table' then measure(item)
    elseif kind == 'number' and item >= 2^53 then exact = false end
  end
end
measure({reply})
if not exact or size > tonumber(ARGV[2]) then reply = nil end
if ARGV[3] == '1' or reply == nil then collectgarbage() end
return {size, longest, reply})";

// Returns a part of the reply's encoding in RESP2. The idle times of consumers become 0, because
// they would differ between two slices.
constexpr ByteView kSliceScript = R"(-- capstan copy-redis
local reply = redis.pcall(unpack(ARGV, 4))
if type(reply) == 'table' and reply.err then return reply end
local first, at, pieces = tonumber(ARGV[1]), 0, {}
local last = first + tonumber(ARGV[2])
local function put(text)
  if at < last and at + #text > first then
    pieces[#pieces + 1] = string.sub(text, math.max(first - at, 0) + 1, last - at)
  end
  at = at + #text
end
local function encode(item)
  if type(item) == 'string' then put('$' .. #item .. '\r\n') put(item) put('\r\n')
  elseif type(item) == 'number' then put(string.format(':%.0f\r\n', item))
  elseif not item then put('$-1\r\n')
  elseif item.ok then encode(item.ok)
  else
    put('*' .. #item .. '\r\n')
    for i = 1, #item do
      local is_time = ARGV[5] == 'CONSUMERS' and type(item[i]) == 'number' and
                      (item[i - 1] == 'idle' or item[i - 1] == 'inactive')
      encode(is_time and 0 or item[i])
    end
  end
end
encode(reply)
local slice = table.concat(pieces)
reply, pieces = nil, nil
collectgarbage()
return slice)";

// From 7.0 on, Redis allocates a latency histogram at the first use of each command.
std::int64_t histogram_bytes(const Info& info) {
  constexpr std::int64_t kHistogramBytes = 25 << 10;
  constexpr auto kReads = std::to_array<const char*>(
      {"command|info", "config|get",  "eval_ro",  "get",    "getrange",        "hgetall",
       "hlen",         "hpttl",       "hscan",    "llen",   "lrange",          "memory|usage",
       "mget",         "pexpiretime", "pttl",     "scan",   "scard",           "select",
       "smembers",     "sscan",       "strlen",   "type",   "xinfo|consumers", "xinfo|groups",
       "xinfo|stream", "xlen",        "xpending", "xrange", "zcard",           "zrange",
       "zscan"});
  if (info.text("redis_version").starts_with("6.")) return 0;
  const auto calls = info.calls();
  return kHistogramBytes *
         std::ranges::count_if(kReads, [&](const char* name) { return !calls.contains(name); });
}

bool has_eviction(const Info& info) {
  const std::string policy = info.text("maxmemory_policy");
  return info.number("maxmemory").value_or(0) > 0 && policy != "noeviction" &&
         (!policy.starts_with("volatile") || info.has_expiring_keys());
}

}  // namespace

void Reader::configure(const Info& info) {
  is_capstan_ = info.is_capstan();
  if (is_capstan_) {
    has_scripts_ = false;
    return;
  }
  if (!info.number("maxmemory") || !info.number("used_memory")) {
    can_evict_ = true;
    return;
  }
  const bool leaves_eviction_to_primary =
      info.text("role") == "slave" && connection_.setting("replica-ignore-maxmemory") != "no";
  can_evict_ = has_eviction(info) && !leaves_eviction_to_primary;
  has_other_clients_ = info.number("connected_clients").value_or(1) > 1 ||
                       info.number("connected_slaves").value_or(0) > 0;
  needed_bytes_ = kPagesInMemory * kPageBytesMin + kOverheadBytes + histogram_bytes(info);
  if (can_evict_) measure_memory(info);
}

void Reader::refresh() {
  if (!free_bytes_ || net::Loop::clock().monotonic - measured_at_ < kMemoryInterval) return;
  Info info;
  info.parse(connection_.call({"INFO", "memory"}).text());
  measure_memory(info);
}

void Reader::measure_memory(const Info& info) {
  measured_at_ = net::Loop::clock().monotonic;
  const std::int64_t limit = info.number("maxmemory").value_or(0);
  if (limit <= 0) return;
  free_bytes_ = limit - info.number("used_memory").value_or(limit) +
                info.number("mem_not_counted_for_evict").value_or(0);
}

std::uint64_t Reader::page_bytes() const { return std::min(reply_bytes(), kPageBytes); }

std::uint64_t Reader::reply_bytes() const {
  if (!can_evict_) return UINT64_MAX;
  if (!free_bytes_) return kUnexaminedPageBytes;
  const std::int64_t spare = std::max(*free_bytes_, needed_bytes_) - needed_bytes_;
  return static_cast<std::uint64_t>(kPageBytesMin + spare / kPagesInMemory);
}

bool Reader::has_scripts() {
  if (!has_scripts_) {
    const Words probe{"SCAN", "0", "MATCH", "", "COUNT", "1"};
    has_scripts_ = run_script(kMeasureScript, nullptr, 0, 0, probe)[1].is_integer();
  }
  return *has_scripts_;
}

Status Reader::check_element(std::uint64_t bytes) const {
  if (bytes <= element_bytes_max_) return {};
  return fail(ErrorCode::kMismatch, "a value or element has at least " + std::to_string(bytes) +
                                        " bytes; the highest limit of Capstan is " +
                                        std::to_string(element_bytes_max_));
}

Result<OwnedReply> Reader::read(const std::string* key, const Words& command, bool divisible) {
  refresh();
  if (!has_scripts()) return read_directly(command);
  OwnedReply measured = run_script(kMeasureScript, key, 0, page_bytes(), command);
  if (!measured[1].is_integer()) return measured.error();
  if (measured.size() > 2) return std::move(measured).part(2);

  const auto bytes = static_cast<std::uint64_t>(measured[0].integer());
  const auto longest = static_cast<std::uint64_t>(measured[1].integer());
  if (const Status fits = check_element(longest); !fits) return std::unexpected(fits.error());
  if (divisible && bytes > page_bytes()) return fail(ErrorCode::kTooLarge, "page");
  if (const Status fits = check_element(bytes / kElementsPerReplyMax); !fits)
    return std::unexpected(fits.error());
  return bytes <= reply_bytes() ? read_directly(command) : read_in_slices(key, command, bytes);
}

OwnedReply Reader::run_script(ByteView script, const std::string* key, std::uint64_t offset,
                              std::uint64_t bytes, const Words& command) {
  Words arguments = key == nullptr ? Words{"0"} : Words{"1", *key};
  arguments.insert(arguments.end(),
                   {std::to_string(offset), std::to_string(bytes), can_evict_ ? "1" : "0"});
  arguments.insert(arguments.end(), command.begin(), command.end());
  return connection_.call({"EVAL_RO", script}, arguments);
}

Result<OwnedReply> Reader::read_directly(const Words& command) {
  OwnedReply reply = connection_.call({}, command);
  if (reply.is_error()) return reply.error();
  return reply;
}

// A value that changes between two slices gives a malformed reply, or fails its verification.
Result<OwnedReply> Reader::read_in_slices(const std::string* key, const Words& command,
                                          std::uint64_t bytes_max) {
  std::string encoded;
  for (bool more = true; more && encoded.size() <= bytes_max; refresh()) {
    const std::uint64_t bytes = page_bytes();
    const OwnedReply slice = run_script(kSliceScript, key, encoded.size(), bytes, command);
    if (!slice.is_text()) return slice.error();
    encoded += slice.text();
    more = slice.text().size() == bytes;
  }
  OwnedReply reply = parse_reply(encoded);
  if (reply.is_array() || reply.is_text()) return reply;
  return fail(ErrorCode::kInvalid, "the value changed while it was read");
}

Result<OwnedReply> Pager::next(const Request& request) {
  if (page_bytes_ > 0) {
    // Half of the bound leaves room for larger elements, and saves most of the retries.
    const std::uint64_t goal = std::min(bounds_.page_bytes, reader_->reply_bytes() / 2);
    count_ = std::clamp<std::uint64_t>(count_ * goal / page_bytes_, 1,
                                       std::min(8 * count_, bounds_.count_max));
  }
  for (;; count_ = (count_ + 7) / 8) {
    const std::uint64_t before = reader_->connection().bytes_read();
    Result<OwnedReply> page = reader_->read(key_, request(count_), count_ > 1);
    page_bytes_ = reader_->connection().bytes_read() - before;
    if (page || count_ == 1 || page.error().code == ErrorCode::kMismatch) return page;
  }
}

}  // namespace capstan::node::redis_copy
