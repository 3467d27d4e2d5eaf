#include "node/startup/mode_conversion.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "ap/replica/log_record.h"

namespace capstan::node {
namespace {

// Certificates, the incident log and the lock stay.
constexpr std::array kConvertedFiles{
    "wal",     "base.lmdb",       "base.lmdb-lock", "base.damaged", "base.quarantined",
    "damaged", "replicated",      "standalone",     "bootstrap",    "lifecycle",
    "access",  "access.outdated", "member",         "identity.tmp", "identity.reserve",
    "identity"};

std::string converted_prefix(NodeId node) { return "disk-" + std::to_string(node.value) + "-"; }
std::string converted_suffix(Epoch epoch) { return "keyspace-" + std::to_string(epoch.value); }

// The store has derived its member IDs from the flags, and the cluster may use others.
Status clear_stored_members(FileSystem& files, DataDirOptions options) {
  options.receipt.clear();
  options.refills = options.serves = false;
  Result<DataDir> data = open_data_dir(options, files);
  if (!data) return std::unexpected(data.error());
  const Record mark{RecordType::kMark, ap::mark_of_group({}), nullptr};
  const auto written = data->log.wal->append(std::span(&mark, 1));
  return written ? data->log.wal->sync() : std::unexpected(written.error());
}

}  // namespace

Status begin_mode_conversion(FileSystem& files, const std::string& data_dir, NodeId node,
                             Epoch keyspace) {
  const auto target = files.open(
      data_dir + "/orphaned/" + converted_prefix(node) + converted_suffix(keyspace), true);
  return target ? (*target)->sync() : std::unexpected(target.error());
}

std::optional<ModeConversion> plan_mode_conversion(const NodeFiles& found,
                                                   const std::string& data_dir) {
  const auto target = std::ranges::find_if(found.orphaned, [&](const std::string& name) {
    return found.identity && name.starts_with(converted_prefix(found.identity->node));
  });
  if (target == found.orphaned.end()) return std::nullopt;
  const std::string parent = data_dir + "/orphaned";
  ModeConversion conversion{found.identity->mode == Mode::kAp ? Mode::kCp : Mode::kAp};
  for (const char* name : kConvertedFiles) {
    if (std::ranges::count(found.names, name) == 0) continue;
    conversion.steps.push_back(
        {FileStep::Action::kMove, data_dir, name, parent + "/" + *target + "/" + name});
  }
  if (found.identity->mode == Mode::kCp) {  // a CP node without a cluster has accepted no write
    conversion.steps.push_back(
        {FileStep::Action::kRemoveTree, parent, *target, "", FileStep::Tolerates::kAnyError});
  }
  return conversion;
}

Status adopt_converted_store(FileSystem& files, const std::string& data_dir, Epoch keyspace,
                             DataDirOptions options) {
  if (!keyspace || files.exists(options.path)) return {};
  const std::string parent = data_dir + "/orphaned";
  const Result<std::vector<std::string>> names = files.list(parent);
  if (!names) return std::unexpected(names.error());
  const auto store = std::ranges::find_if(*names, [keyspace](const std::string& name) {
    return name.starts_with("disk-") && name.ends_with(converted_suffix(keyspace));
  });
  if (store == names->end()) return {};
  const std::string target = std::exchange(options.path, parent + "/" + *store);
  const Result<NodeFiles> found = read_node_files(files, options.path);
  if (!found) return std::unexpected(found.error());
  if (!found->identity || found->identity->mode != Mode::kAp) return {};
  if (Status cleared = clear_stored_members(files, options); !cleared) return cleared;
  const auto keyspaces = files.open(data_dir + "/keyspaces", true);
  return keyspaces ? files.move(options.path, target) : std::unexpected(keyspaces.error());
}

}  // namespace capstan::node
