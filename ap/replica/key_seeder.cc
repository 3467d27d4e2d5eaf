#include "ap/replica/key_seeder.h"

#include <utility>
#include <vector>

#include "ap/key/row_place.h"
#include "ap/replica/key_edit.h"

namespace capstan::ap {

std::uint64_t KeySeeder::generation_of(const std::string& key) const {
  const auto known = generations_.find(key);
  return known == generations_.end() ? 0 : known->second;
}

void KeySeeder::retire(const LwwTag& tag, const std::string& collection) {
  const Collection retired = collection_of(collection);
  if (!retired_.insert(collection).second || retired.generation != generation_of(retired.key))
    return;
  KeyEdit edit(keys_, retired.key, {KeyEdit::Source::kSnapshot});
  const ByteView type = ByteView(collection).substr(collection.size() - 1);
  std::vector<std::string> elements;
  edit.key().cells().each(type, edit.key().head().visible(), [&](ByteView element, const KeyCell&) {
    if (element.starts_with(type)) elements.emplace_back(element);
    return element.starts_with(type);
  });
  for (const std::string& element : elements) edit.key().rules().seed(tag, element, std::nullopt);
  edit.commit();
}

void KeySeeder::seed(const Actor& origin, const std::string& row,
                     std::optional<std::string> value) {
  constexpr Stamp kEarliestStamp{2};
  const LwwTag tag{kEarliestStamp, {origin, {1}}};
  if (is_expiry(row)) {
    const std::string key = row.substr(expiry_set().size());
    if (is_client_collection(key)) return value ? retire(tag, key) : void(retired_.erase(key));
    KeyEdit edit(keys_, key, {KeyEdit::Source::kSnapshot});
    edit.key().rules().seed_deadline(tag.dot, value ? std::stoll(*value) : KeyTtl::kNoDeadline);
    return edit.commit();
  }
  if (is_element(row)) {
    const Collection of = collection_of(row);
    if (of.type == DataType::kGeneration || retired_.contains(collection_prefix(row))) return;
    if (of.generation != generation_of(of.key)) {
      if (!value) return;
      generations_[of.key] = of.generation;
    }
  }
  const RowPlace place = place_of(row);
  KeyEdit edit(keys_, place.key, {KeyEdit::Source::kSnapshot});
  edit.key().rules().seed(tag, place.element, std::move(value));
  edit.commit();
}

}  // namespace capstan::ap
