// Turns the rows of an initial snapshot (ap/engine/beginning.h) into keys.
//
// The rows come from CP mode, where a deleted collection can stay behind as a retired generation
// (datatypes/key_removal.h). A key has no generations, so the seeder keeps only the current one.
// The expiry row that retires a collection must precede the rows of the next generation.
//
// Memory: the names of the retired collections, and of the keys whose generation is not 0.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "ap/replica/key_edit.h"

namespace capstan::ap {

class KeySeeder {
 public:
  explicit KeySeeder(KeyStore& keys) : keys_(keys) {}

  // Sets or removes a row. The value of an expiry row is a time in ms.
  void seed(const Actor& origin, const std::string& row, std::optional<std::string> value);
  // Stores the last rows. Consecutive elements of a key share one edit.
  void flush();

 private:
  ReplicatedKey open(const std::string& key);
  void retire(const LwwTag& tag, const std::string& collection);
  std::uint64_t generation_of(const std::string& key) const;

  KeyStore& keys_;
  std::optional<KeyEdit> edit_;
  std::size_t edit_bytes_ = 0;
  std::set<std::string, std::less<>> retired_;
  std::map<std::string, std::uint64_t> generations_;  // of the stored elements
};

}  // namespace capstan::ap
