#include "tests/sim/restore_source.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "core/util/check.h"
#include "node/server/backup_loader.h"
#include "tests/support/memory_node.h"

namespace capstan::sim {
namespace {

std::string backup_of_new_cluster(const Options& options) {
  test::MemoryNode source(options.mode);
  source.config.engine.stores_keys = options.key_layout;
  source.start();
  const bool serves = source.settle();
  CAPSTAN_ASSERT(serves);
  std::unique_ptr<BackupStream> stream;
  source.post([&] { stream = source.machine().backup(kRootUser, [] {}); });
  std::string file;
  const bool complete = source.run_until([&] {
    while (auto piece = stream ? stream->next() : std::nullopt) {
      CAPSTAN_ASSERT(*piece);
      if ((*piece)->last) return true;
      file += (*piece)->bytes;
    }
    return false;
  });
  CAPSTAN_ASSERT(complete);
  return file;
}

}  // namespace

RestoreSource::RestoreSource(const Options& options, const Nodes& nodes)
    : options_(options), backup_(backup_of_new_cluster(options)) {
  for (int i = 0; i < options.nodes; ++i) {
    const SimNode& node = nodes.at(i);
    members_.push_back({.id = node.id(),
                        .name = node.name(),
                        .peer = node.address(),
                        .witness = options.witness && i == options.nodes - 1});
  }
}

bool RestoreSource::lists(MemberId member) const {
  return std::ranges::find(members_, member, &Member::id) != members_.end();
}

void RestoreSource::restore(SimNode& node, Rng& rng) const {
  CAPSTAN_ASSERT(lists(node.id()));
  const auto files = std::make_shared<Backup>();
  node::DataDirOptions options = node::store_options(node.flags());
  options.restores = true;
  options.serves = false;
  options.draws = {{rng.next()}, options_.mode == Mode::kCp ? rng.next() : 0};
  options.sector_bytes = options_.sector_bytes;
  options.reserve_bytes = 0;
  Result<node::DataDir> data = node::open_data_dir(options, files->files);
  CAPSTAN_ASSERT(data);
  const GroupId store = node::BackupManifest{.mode = options_.mode}.default_store();
  node::BackupLoader loader(options_.mode, {{store, data->base.get()}});
  node::BackupDecoder decoder(std::bind_front(&node::BackupLoader::add, &loader));
  const Status read = decoder.feed(backup_);
  const auto loaded = loader.finish(members_, 0);
  CAPSTAN_ASSERT(read && decoder.complete() && loaded);

  Wal& wal = *data->log.wal;
  const bool written =
      options_.mode == Mode::kAp ||
      (wal.append(node::restored_wal(loaded->applied, node.id(), data->identity.node)) &&
       wal.sync());
  const bool ended =
      node::found_restored_cluster(files->files, kRoot, *data, ClusterVersion::kNewest) &&
      node::end_restore(*data);
  CAPSTAN_ASSERT(written && ended);
  node.restore(files);
}

}  // namespace capstan::sim
