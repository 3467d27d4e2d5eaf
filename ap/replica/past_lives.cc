#include "ap/replica/past_lives.h"

#include <algorithm>
#include <string>

#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

constexpr ByteView kListsName = "ap.l";  // in Space::kMeta
constexpr std::size_t kListsMax = 8;
constexpr std::size_t kLivesMin = 2;  // fewer take no more room than a name

}  // namespace

const VersionVector* PastLives::find(std::uint64_t name) const {
  const auto at = std::ranges::find(lists_, name, [](const auto& entry) { return entry.first; });
  return at == lists_.end() ? nullptr : &at->second;
}

bool PastLives::learn(VersionVector list) {
  std::uint64_t name = 0;
  if (list.entries().size() >= kLivesMin) {
    std::string bytes;
    put_vector(bytes, list);
    name = xxh3(bytes) | 1;
  }
  if (name == name_) return false;
  name_ = name;
  if (name == 0) return true;
  std::erase_if(lists_, [name](const auto& entry) { return entry.first == name; });
  lists_.emplace_back(name, std::move(list));
  if (lists_.size() > kListsMax) lists_.pop_front();
  return true;
}

void PastLives::save(Table& table) const {
  if (lists_.empty()) return;
  std::string out;
  for (const auto& [name, list] : lists_) put_vector(out, list);
  table.put(Space::kMeta, kListsName, out);
}

void PastLives::load(const Table& table) {
  const auto stored = table.get(Space::kMeta, kListsName);
  if (!stored) return;
  Reader in(*stored);
  while (in.left() > 0 && in.ok()) learn(read_vector(in));
  CAPSTAN_ASSERT(in.done());
}

}  // namespace capstan::ap
