#include "node/machine/version_recorder.h"

#include "core/util/trace.h"
#include "node/machine/mutants.h"

namespace capstan::node {

void VersionRecorder::update(const Identity& stored, ClusterVersion active, Micros now,
                             const std::function<Status(const Identity&)>& store) {
  if (stored.cluster_version >= active) return;
  if (retry_at_ && (now < *retry_at_ || mutants::version_store_not_retried)) return;
  Identity identity = stored;
  identity.cluster_version = active;
  const Status result = store(identity);
  if (!result && !retry_at_) {
    trace(Level::kError, "cluster_version_not_stored", result.error().context + "; retrying");
  }
  retry_at_ = result ? std::nullopt : std::optional(now + kRetryInterval);
}

}  // namespace capstan::node
