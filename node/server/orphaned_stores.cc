#include "node/server/orphaned_stores.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <utility>

#include "ap/engine/stranded_writes.h"
#include "ap/replica/replica.h"
#include "ap/replica/row_view.h"
#include "node/server/recovered.h"
#include "node/startup/data_dir.h"

namespace capstan::node {
namespace {

constexpr const char* kListedMarker = "/listed";

Result<DataDir> open_orphaned_store(const std::string& path) {
  const Result<std::unique_ptr<Directory>> root = open_directory(path, false);
  if (!root) return std::unexpected(root.error());
  const Result<Identity> identity = load_identity(**root);
  if (!identity) return std::unexpected(identity.error());
  DataDirOptions options;
  options.path = path;
  options.want = {Mode::kAp, identity->cluster, identity->name,
                  "",        identity->member,  identity->token_hash};
  options.segment_bytes = kWalSegmentBytesKeyspace;
  options.salvages = true;
  Result<DataDir> data = open_data_dir(options);
  if (!data) return data;
  // A table cannot return a read error, and a corrupted store here must not stop the node.
  for (std::uint8_t space = 0; space < std::to_underlying(Space::kCount); ++space) {
    const Status read =
        data->base->scan(Space{space}, {}, {}, [](ByteView, ByteView) { return true; });
    if (!read) return std::unexpected(read.error());
  }
  return data;
}

}  // namespace

// A name ends with the epoch. It is 0 for a converted store whose keys were in CP mode.
std::vector<Stores::Unlisted> unlisted_stores(const std::vector<std::string>& paths) {
  std::vector<Stores::Unlisted> stores;
  for (const std::string& path : paths) {
    if (std::error_code error; std::filesystem::exists(path + kListedMarker, error)) continue;
    Epoch epoch;
    std::from_chars(path.data() + (path.rfind('-') + 1), path.data() + path.size(), epoch.value);
    stores.push_back({path, std::max(epoch, Epoch{1})});
  }
  return stores;
}

void mark_store_listed(const std::string& path) { std::ofstream(path + kListedMarker).close(); }

Result<std::vector<ap::Loss>> read_orphaned_store(const std::string& path, VersionVector known,
                                                  const std::stop_token& stop) {
  Result<DataDir> data = open_orphaned_store(path);
  if (!data) return std::unexpected(data.error());
  const Identity& identity = data->identity;
  Table table(*data->base);
  ap::ReplicaOptions options;
  options.member = identity.member;
  options.node = identity.node;
  options.incarnation = identity.incarnation;
  ap::Replica replica(options, table);
  replica.recover_offline(recovered_from(*data));
  // The report of its switch may be gone. A converted store has never had a peer.
  const bool had_peers = std::filesystem::path(path).filename().string().starts_with("keyspace-");
  if (had_peers) known.join(replica.trimmed());
  std::vector<ap::Loss> all;
  std::size_t bytes = 0;
  ap::EndedStoreReader reader({.known = std::move(known), .now = replica.trusted_stamp()});
  ap::RowView rows(table);
  while (!reader.is_done()) {
    for (ap::Loss& loss : reader.next(rows.table())) {
      if (loss.loser.tag.dot.actor.node == identity.node) loss.loser.member = identity.name;
      bytes += all.emplace_back(std::move(loss)).bytes() + ap::Loss::kFixedBytes;
    }
    if (stop.stop_requested()) return fail(ErrorCode::kTemporary, "the node is stopping");
    if (bytes > kConflictLogBytesMax || reader.omits_late_writes()) {
      return fail(ErrorCode::kIo, "they exceed the conflict log");
    }
  }
  return all;
}

}  // namespace capstan::node
