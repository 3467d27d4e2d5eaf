#include "engine/token.h"

#include <sodium.h>

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan {
namespace {

constexpr std::size_t kMacBytes = 16;
constexpr std::size_t kTokenTextMax = 1024;
constexpr std::size_t kSeenMax = 65'536;  // then the old ones are looked for
constexpr int kBase64 = sodium_base64_VARIANT_URLSAFE_NO_PADDING;

const unsigned char* raw(ByteView view) {
  return reinterpret_cast<const unsigned char*>(view.data());
}

}  // namespace

std::shared_ptr<Tokens> Tokens::of(const EngineConfig& config) {
  if (config.tokens) return config.tokens;
  return std::make_shared<Tokens>(config.cluster, config.token_ttl, config.jwt_key);
}

void Tokens::authenticate(const Auth& auth, Caller& caller, Now now) {
  if (caller.token.empty() || caller.verified || !auth.enabled()) return;
  caller.verified = verify(auth.key(), caller.token, now, caller.token_in_use);
  if (caller.verified) caller.token_in_use = true;
}

std::optional<Refusal> Tokens::denied(const Auth& auth, const Caller& caller,
                                      const RequestBody& body, Now now,
                                      const KeysOfLease& keys_of) {
  if (!auth.enabled()) return std::nullopt;
  const Who who = principal_of(auth, caller, now);
  const std::optional<Principal> principal = who.value_or(std::nullopt);
  std::optional<Refusal> why = std::visit(AccessCheck(auth, keys_of, principal), body);
  return why && !who ? who.error() : why;
}

Who Tokens::principal_of(const Auth& auth, const Caller& caller, Now now) {
  if (!auth.enabled()) return std::nullopt;
  if (caller.node_itself) return Principal{};
  if (!caller.token.empty()) {
    if (caller.verified && caller.verified->key == auth.key()) return caller.verified->who;
    std::optional<Principal> who = check(auth.key(), caller.token, now, caller.token_in_use);
    if (who) return who;
    return std::unexpected(
        Refusal{Reason::kInvalidToken, "the token has expired or is not valid for this cluster"});
  }
  if (caller.certificate_name.empty()) return std::nullopt;
  return Principal{caller.certificate_name};
}

// In base64, a first byte of 2 gives "A" and then one of the 16 digits from "g".
bool Tokens::is_unconfirmed(ByteView token) {
  return token.size() > 1 && token[0] == 'A' && token[1] >= 'g' && token[1] <= 'v';
}

std::optional<Refusal> Tokens::log_in(const Auth& auth, const std::string& user, Now now,
                                      std::uint64_t nonce, AuthenticateResult& out,
                                      Kind kind) const {
  if (!auth.enabled()) return Refusal{Reason::kAuthNotEnabled, "authentication is not enabled"};
  std::optional<Auth::Login> login = auth.login(user);
  if (!login || login->hash.empty()) {
    return Refusal{Reason::kAuthFailed, "the user name or password is incorrect"};
  }
  out.token = issue(auth.key(), login->principal, now, nonce, kind);
  out.hash = std::move(login->hash);
  return std::nullopt;
}

std::string Tokens::mac(const std::string& key, ByteView bytes) const {
  std::string signed_bytes;
  put_u64(signed_bytes, cluster_.value);
  signed_bytes += jwt_key_;
  signed_bytes += bytes;
  std::string out(kMacBytes, '\0');
  const int failed =
      crypto_generichash(reinterpret_cast<unsigned char*>(out.data()), out.size(),
                         raw(signed_bytes), signed_bytes.size(), raw(key), key.size());
  CAPSTAN_ASSERT(failed == 0);
  return out;
}

std::string Tokens::issue(const std::string& key, const Principal& who, Now now,
                          std::uint64_t nonce, Kind kind) const {
  std::string bytes;
  put_u8(bytes, static_cast<std::uint8_t>(kind));
  put_varint(bytes, who.since);
  put_varint(bytes, static_cast<std::uint64_t>(now.wall / kMillisecond));
  put_u64(bytes, nonce);
  put_bytes(bytes, who.name);
  bytes += mac(key, bytes);
  std::string text(sodium_base64_ENCODED_LEN(bytes.size(), kBase64), '\0');
  sodium_bin2base64(text.data(), text.size(), raw(bytes), bytes.size(), kBase64);
  text.pop_back();  // the end it writes
  return text;
}

std::optional<Principal> Tokens::check(const std::string& key, const std::string& token, Now now,
                                       bool ignores_age) {
  const auto verified = verify(key, token, now, ignores_age);
  return verified ? std::optional(verified->who) : std::nullopt;
}

std::shared_ptr<const VerifiedToken> Tokens::verify(const std::string& key,
                                                    const std::string& token, Now now,
                                                    bool ignores_age) {
  if (key_ != key) {
    seen_.clear();
    key_ = key;
  }
  const auto seen = seen_.find(token);
  if (seen != seen_.end() && now.monotonic - seen->second.at < ttl_) {
    if (jwt_key_.empty()) seen->second.at = now.monotonic;
    return seen->second.token;
  }
  if (key.empty() || token.size() > kTokenTextMax) return nullptr;
  std::string bytes(token.size(), '\0');
  std::size_t size = 0;
  if (sodium_base642bin(reinterpret_cast<unsigned char*>(bytes.data()), bytes.size(), token.data(),
                        token.size(), nullptr, &size, nullptr, kBase64) != 0 ||
      size <= kMacBytes) {
    return nullptr;
  }
  bytes.resize(size);
  const ByteView said = ByteView(bytes).substr(0, size - kMacBytes);
  const std::string good = mac(key, said);
  if (sodium_memcmp(good.data(), bytes.data() + said.size(), kMacBytes) != 0) return nullptr;
  Reader in(said);
  const Kind kind{in.u8()};
  if (kind != Kind::kConfirmed && kind != Kind::kUnconfirmed) in.reject();
  Principal who;
  who.since = in.varint();
  const Micros issued = static_cast<Micros>(in.varint()) * kMillisecond;
  in.u64();
  who.name = in.bytes();
  if (!in.done() || who.name.empty()) return nullptr;
  if (!ignores_age && now.wall - issued >= ttl_) return nullptr;
  if (seen_.size() >= kSeenMax) forget_old(now.monotonic);
  const Micros age = jwt_key_.empty() ? 0 : std::max<Micros>(now.wall - issued, 0);
  auto verified = std::make_shared<const VerifiedToken>(VerifiedToken{std::move(who), key});
  seen_[token] = {verified, now.monotonic - age};
  return verified;
}

// Where all are in use still, all are: each proves itself again while it is young, and logs in
// again when it is not.
void Tokens::forget_old(Micros now) {
  std::erase_if(seen_, [&](const auto& row) { return now - row.second.at >= ttl_; });
  if (seen_.size() >= kSeenMax) seen_.clear();
}

}  // namespace capstan
