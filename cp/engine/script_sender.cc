#include "cp/engine/script_sender.h"

#include <memory>

#include "core/util/check.h"
#include "datatypes/script_call.h"

namespace capstan::cp {

void ScriptSender::abbreviate(TxnRequest& txn, std::uint64_t sequence, Term term) {
  forget_answered();
  each_shared_call(txn, [&](DataRequest& call) {
    const SharedScript& script = *call.script;
    if (script.source.size() <= script.digest.size()) return embed_script(call);
    const auto found = carriers_.find(script.digest);
    const Carrier* const carrier = found != carriers_.end() ? &found->second : nullptr;
    const bool is_in_write = carrier != nullptr && carrier->sequence == sequence;
    const bool is_on_its_way =
        carrier != nullptr && carrier->term == term && is_pending_(carrier->sequence);
    const bool may_be_evicted = pending_bytes_ > ScriptStore::kWindowBytes / 4;
    if (is_in_write || (!may_be_evicted && (is_on_its_way || store_.is_recent(script.digest)))) {
      call.script = std::make_shared<const SharedScript>(SharedScript{script.digest, {}});
      return;
    }
    sent_.push_back({sequence, ScriptStore::size_of(script), script.digest});
    if (carrier == nullptr) pending_bytes_ += sent_.back().bytes;
    carriers_.insert_or_assign(script.digest, Carrier{sequence, term});
  });
}

void ScriptSender::forget_answered() {
  for (; !sent_.empty() && !is_pending_(sent_.front().sequence); sent_.pop_front()) {
    const Sent& first = sent_.front();
    if (carriers_.at(first.digest).sequence != first.sequence) continue;
    carriers_.erase(first.digest);
    pending_bytes_ -= first.bytes;
  }
  CAPSTAN_ASSERT(sent_.empty() == carriers_.empty());
}

bool embed_scripts(TxnRequest& txn, std::size_t bytes_max) {
  std::size_t bytes = 0;
  each_shared_call(txn, [&](const DataRequest& call) { bytes += call.script->source.size(); });
  if (bytes > bytes_max) return false;
  each_shared_call(txn, embed_script);
  return true;
}

}  // namespace capstan::cp
