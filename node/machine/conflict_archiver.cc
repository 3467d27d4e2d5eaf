#include "node/machine/conflict_archiver.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "core/util/fields.h"
#include "core/util/hash.h"
#include "datatypes/element.h"

namespace capstan::node {
namespace {

std::string archive_id(const ap::Loss& loss, Epoch store, ClusterVersion version) {
  std::string id;
  put_varint(id, store.value);
  write_id_fields(Fields(id), loss.loser.tag.dot);
  put_u8(id, loss.expires_ms != 0 ? 1 : 0);
  if (version >= ClusterVersion::k5 && is_element(loss.key)) put_u64(id, xxh3(loss.key));
  return id;
}

}  // namespace

KeyspaceStep archive_step(Epoch store, const std::vector<ap::Loss>& losses,
                          ClusterVersion version) {
  KeyspaceStep step{.kind = KeyspaceStep::Kind::kConflicts, .prefix = "", .about = store};
  for (const ap::Loss& loss : losses) {
    ap::put_loss(step.rows.emplace_back(archive_id(loss, store, version), "").second, loss);
  }
  return step;
}

void ConflictArchiver::add(std::vector<ap::Loss> losses) {
  std::ranges::move(losses, std::back_inserter(queue_));
}

void ConflictArchiver::advance(Micros monotonic) {
  constexpr Micros kRetryInterval = 100 * kMillisecond;
  constexpr int kLookupsAtOnce = 2000;
  if (steps_.waits()) return;
  if (std::exchange(is_submitted_, false)) {
    if (steps_.succeeded()) batch_.clear();
    retry_at_ = batch_.empty() ? 0 : monotonic + kRetryInterval;
  }
  if (batch_.empty()) {
    ap::LossBatch next;
    for (int left = kLookupsAtOnce; left > 0 && !queue_.empty(); --left, queue_.pop_front()) {
      ap::Loss& loss = queue_.front();
      if (!log_.keyspaces().conflicts().contains(archive_id(loss, store_, version_)) &&
          !next.add(loss))
        break;
    }
    batch_ = std::move(next.entries);
  }
  if (batch_.empty() || monotonic < retry_at_) return;
  is_submitted_ = true;
  steps_.submit(log_, archive_step(store_, batch_, version_));
}

}  // namespace capstan::node
