// The rows of a frozen view, in slices: what is sent to another node.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/storage/base.h"
#include "core/util/coding.h"

namespace capstan {

class BaseWalk {
 public:
  // Rows of `spaces`, one after the other. Of Space::kMeta only those whose names begin with
  // `facts`.
  BaseWalk(std::unique_ptr<BaseView> view, std::span<const Space> spaces, ByteView facts)
      : view_(std::move(view)), spaces_(spaces), facts_(facts) {}

  // Appends rows of about `bytes`, sorted as the base wants them within one slice. False: those
  // were the last.
  Result<bool> next(std::size_t bytes, std::vector<Change>& out);

 private:
  std::unique_ptr<BaseView> view_;
  std::span<const Space> spaces_;
  ByteView facts_;
  std::size_t space_ = 0;  // into the list of spaces
  std::string from_;       // the first key not taken of that space
};

// A row as bytes; it must have a value.
void put_row(std::string& out, const Change& row);
// Rejects what put_row() does not write.
Change read_row(Reader& in);

}  // namespace capstan
