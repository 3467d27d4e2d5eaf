#include "ap/replica/key_seeder.h"

#include <utility>
#include <vector>

#include "ap/key/row_place.h"

namespace capstan::ap {

std::uint64_t KeySeeder::generation_of(const std::string& key) const {
  const auto known = generations_.find(key);
  return known == generations_.end() ? 0 : known->second;
}

void KeySeeder::flush() {
  if (edit_) edit_->commit();
  edit_.reset();
  edit_bytes_ = 0;
}

ReplicatedKey KeySeeder::open(const std::string& key) {
  if (edit_ && edit_->name() != key) flush();
  if (!edit_) edit_.emplace(keys_, key, KeyEdit::Cause{KeyEdit::Source::kSnapshot});
  return edit_->key().rules();
}

void KeySeeder::retire(const LwwTag& tag, const std::string& collection) {
  const Collection retired = collection_of(collection);
  if (!retired_.insert(collection).second || retired.generation != generation_of(retired.key))
    return;
  flush();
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
  constexpr std::size_t kEditBytesMax = std::size_t{16} << 10;
  const LwwTag tag{kEarliestStamp, {origin, {1}}};
  if (is_expiry(row)) {
    const std::string key = row.substr(expiry_set().size());
    if (is_client_collection(key)) return value ? retire(tag, key) : void(retired_.erase(key));
    return open(key).seed_deadline(tag.dot, value ? std::stoll(*value) : KeyTtl::kNoDeadline);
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
  const std::size_t bytes = row.size() + (value ? value->size() : 0);
  open(place.key).seed(tag, place.element, std::move(value));
  edit_bytes_ += bytes;
  if (edit_bytes_ > kEditBytesMax) flush();
}

}  // namespace capstan::ap
