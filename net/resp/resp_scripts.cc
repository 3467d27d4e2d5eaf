#include "net/resp/resp_scripts.h"

#include <openssl/sha.h>

#include <array>
#include <random>
#include <utility>
#include <variant>

#include "core/util/ascii.h"
#include "core/util/check.h"
#include "core/util/hex.h"
#include "core/util/random.h"
#include "net/io/uv_loop.h"
#include "net/resp/resp_channel_snapshot.h"

namespace capstan::net {

std::string sha1_hex(ByteView bytes) {
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  const bool hashed = SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(),
                           digest.data()) != nullptr;
  CAPSTAN_ASSERT(hashed);
  return capstan::hex({reinterpret_cast<const char*>(digest.data()), digest.size()});
}

std::expected<ScriptCall, std::string> parse_eval(const RespArgs& args, const CachedScript& cached,
                                                  bool by_digest) {
  static thread_local Rng seeds{std::uint64_t{std::random_device{}()} << 32 |
                                std::random_device{}()};
  const auto count = resp_number(args[2]);
  if (!count) return not_a_number();
  if (*count < 0) return resp_error("ERR Number of keys can't be negative");
  if (*count > std::ssize(args) - 3) {
    return resp_error("ERR Number of keys can't be greater than number of args");
  }
  if (by_digest && cached == nullptr) {
    return resp_error("NOSCRIPT No matching script. Please use EVAL.");
  }
  const ByteView source = by_digest ? cached->source : args[1];
  const auto keys = args.begin() + 3;
  return ScriptCall{.source = source,
                    .shared = cached,
                    .keys = {keys, keys + *count},
                    .arguments = {keys + *count, args.end()},
                    .seed = seeds.next(),
                    .received = Loop::clock().wall};
}

RespPlan plan_script(const ScriptCall& call, ScriptPublisher publish) {
  RespPlan plan;
  plan.add<DataRequest>() = call.request();
  plan.say = [publish = std::move(publish)](RespWriter& out, TxnResult& txn) {
    auto& result = std::get<DataResult>(txn.responses.at(0).result);
    if (const auto* error = std::get_if<DataError>(&result.value)) return out.error(error->text);
    auto& parts = std::get<std::vector<DataResult>>(result.value);
    const auto part = [&](std::size_t i) -> ByteView {
      return std::get<std::string>(parts.at(i).value);
    };
    out.adopt(std::get<std::string>(std::move(parts.at(0).value)));
    for (std::size_t i = 1; i < parts.size(); i += 2) publish(part(i), part(i + 1));
  };
  return plan;
}

CachedScript ScriptCache::add(ByteView source) {
  constexpr std::size_t kEntryBytes = 256;
  std::string digest = sha1_hex(source);
  if (CachedScript known = find(digest)) return known;
  auto script = std::make_shared<const SharedScript>(
      SharedScript{std::move(digest), std::string(source), names_pubsub(source)});
  scripts_.push_front(script);
  by_digest_.emplace(script->digest, scripts_.begin());
  for (bytes_ += kEntryBytes + source.size(); bytes_ > kBytesMax; scripts_.pop_back()) {
    bytes_ -= kEntryBytes + scripts_.back()->source.size();
    by_digest_.erase(scripts_.back()->digest);
  }
  CAPSTAN_ASSERT(by_digest_.size() == scripts_.size());
  return script;
}

CachedScript ScriptCache::find(ByteView digest) {
  auto found = by_digest_.find(digest);
  if (found == by_digest_.end()) found = by_digest_.find(ascii_lower(digest));
  if (found == by_digest_.end()) return nullptr;
  scripts_.splice(scripts_.begin(), scripts_, found->second);
  return scripts_.front();
}

}  // namespace capstan::net
