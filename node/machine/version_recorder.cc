#include "node/machine/version_recorder.h"

#include "node/machine/mutants.h"

namespace capstan::node {

void VersionRecorder::update(const Identity& stored, ClusterVersion active, Micros now,
                             const std::function<Status(const Identity&)>& store) {
  if (stored.cluster_version >= active) return;
  if (!retry_.is_due(now) || (retry_.has_failed() && mutants::version_store_not_retried)) return;
  Identity identity = stored;
  identity.cluster_version = active;
  retry_.record(store(identity), now);
}

}  // namespace capstan::node
