#include "ap/engine/key_steps.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {

void KeySteps::add(KeyStep step) {
  constexpr std::size_t kChunkBytes = 64 << 10;
  if (step.kind == KeyStep::Kind::kListEvent) {
    step.number = std::ranges::find(events_, step.text) - events_.begin();
    if (step.number == std::ssize(events_)) events_.push_back(step.text);
    step.text = {};
  }
  if (chunks_.empty() || chunks_.back().size() + step.text.size() > kChunkBytes) {
    chunks_.emplace_back();
  }
  std::string& out = chunks_.back();
  put_u8(out, std::to_underlying(step.kind));
  put_u8(out, std::to_underlying(step.mark));
  put_varint(out, zigzag(step.number));
  put_varint(out, zigzag(step.detail));
  for (const ByteView field : {step.key, step.element, step.text}) put_bytes(out, field);
}

void KeySteps::take_each(const std::function<void(const KeyStep&)>& visit) {
  for (std::string& stored : chunks_) {
    const std::string chunk = std::move(stored);
    for (Reader in(chunk); !in.done();) {
      KeyStep step{read_enum(in, KeyStep::Kind::kListEvent)};
      step.mark = read_enum(in, KeyMark::kEviction);
      step.number = unzigzag(in.varint());
      step.detail = unzigzag(in.varint());
      for (ByteView* field : {&step.key, &step.element, &step.text}) *field = in.bytes();
      CAPSTAN_ASSERT(in.ok());
      if (step.kind == KeyStep::Kind::kListEvent) {
        step.text = events_.at(static_cast<std::size_t>(step.number));
      }
      visit(step);
    }
  }
  chunks_.clear();
}

}  // namespace capstan::ap
