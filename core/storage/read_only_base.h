// A Base for a Table that is only read, and only forwards.
#pragma once

#include "core/storage/base.h"

namespace capstan {

class ReadOnlyBase : public Base {
 public:
  Status scan_back(Space /*space*/, ByteView /*from*/, ByteView /*to*/,
                   const Visitor& /*visit*/) const final {
    return refusal();
  }
  Result<std::unique_ptr<BaseView>> view() const final {
    return std::unexpected(refusal().error());
  }
  Status install() final { return refusal(); }
  Status drop_staged() final { return refusal(); }
  std::uint64_t bytes_used() const final { return 0; }
  std::uint64_t bytes_live() const final { return 0; }

 private:
  static Status refusal() { return fail(ErrorCode::kMalformed, "the store is read-only"); }

  Status write(Generation /*to*/, const ChangeSource& /*changes*/) final { return refusal(); }
};

// The view must outlive the object.
class ViewedBase final : public ReadOnlyBase {
 public:
  explicit ViewedBase(const BaseView& view) : view_(view) {}

  Result<std::optional<std::string>> get(Space space, ByteView key) const override {
    return view_.get(space, key);
  }
  Status scan(Space space, ByteView from, ByteView to, const Visitor& visit) const override {
    return view_.scan(space, from, [&](ByteView key, ByteView value) {
      return (to.empty() || key < to) && visit(key, value);
    });
  }

 private:
  const BaseView& view_;
};

}  // namespace capstan
