#include "net/resp/resp_scripts.h"

#include <openssl/sha.h>

#include <array>

#include "core/util/ascii.h"
#include "core/util/check.h"
#include "core/util/hex.h"

namespace capstan::net {

std::string sha1_hex(ByteView bytes) {
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  const bool hashed = SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(),
                           digest.data()) != nullptr;
  CAPSTAN_ASSERT(hashed);
  return capstan::hex({reinterpret_cast<const char*>(digest.data()), digest.size()});
}

std::string ScriptCache::add(ByteView source) {
  constexpr std::size_t kEntryBytes = 256;
  std::string digest = sha1_hex(source);
  if (find(digest) != nullptr) return digest;
  scripts_.push_front({digest, std::string(source)});
  by_digest_.emplace(scripts_.front().digest, scripts_.begin());
  for (bytes_ += kEntryBytes + source.size(); bytes_ > kBytesMax; scripts_.pop_back()) {
    bytes_ -= kEntryBytes + scripts_.back().source.size();
    by_digest_.erase(scripts_.back().digest);
  }
  CAPSTAN_ASSERT(by_digest_.size() == scripts_.size());
  return digest;
}

const std::string* ScriptCache::find(ByteView digest) {
  const auto found = by_digest_.find(ascii_lower(digest));
  if (found == by_digest_.end()) return nullptr;
  scripts_.splice(scripts_.begin(), scripts_, found->second);
  return &scripts_.front().source;
}

}  // namespace capstan::net
