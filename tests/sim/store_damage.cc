#include "tests/sim/store_damage.h"

#include <utility>

#include "core/util/check.h"
#include "node/server/recovered.h"

namespace capstan::sim {
namespace {

std::size_t recoverable_records(test::FaultFs copy, const std::string& wal,
                                const WalOptions& options) {
  copy.set_hook({});
  const std::unique_ptr<Directory> directory = copy.directory(wal);
  const Result<Wal::Recovery> log = Wal::open(*directory, options);
  CAPSTAN_ASSERT(log);
  return log->records.size();
}

const char* lose_wal_segments(test::FaultFs& fs, const std::string& wal, Rng& rng) {
  std::vector<std::string> segments = fs.names(wal);
  std::erase_if(segments, [](const std::string& name) { return !name.ends_with(".wal"); });
  if (segments.empty()) return "WAL was lost already";
  const std::string victim = segments[rng.below(segments.size())];
  const std::unique_ptr<Directory> directory = fs.directory(wal);
  if (rng.chance(0.5)) {
    // The image must include the writes that a killed process left in the page cache.
    const Result<std::unique_ptr<File>> file = directory->open(victim);
    CAPSTAN_ASSERT(file && (*file)->sync());
    const std::string path = wal + "/" + victim;
    std::string image = fs.image(path);
    const std::size_t size = image.size();
    image.resize(rng.below(size + 1));
    if (rng.chance(0.2)) image.resize(size);
    fs.set_image(path, image);
    return "WAL segment truncated";
  }
  if (rng.chance(0.8)) segments = {victim};
  for (const std::string& name : segments) CAPSTAN_ASSERT(directory->remove(name));
  CAPSTAN_ASSERT(directory->sync());
  return "WAL segment deleted";
}

}  // namespace

const char* StoreDamage::strike(test::FaultFs& fs, const std::string& wal,
                                const WalOptions& options, Rng& rng) {
  if (rng.chance(0.3)) {
    const bool missing = rng.chance(0.5);
    corrupt_backend(missing ? 1 : 0.2);
    if (missing) backend_at_start_ = {};
    return missing ? "backend deleted" : "backend corrupted";
  }
  const std::size_t before = recoverable_records(fs, wal, options);
  const char* fault = lose_wal_segments(fs, wal, rng);
  if (recoverable_records(fs, wal, options) < before) expect_impaired();
  return fault;
}

void StoreDamage::corrupt(test::FaultFileSystem::Backend& backend, double lost, Rng& rng) const {
  MemoryBase::Contents intact = backend.base->contents();
  for (auto& rows : intact.live) {
    std::erase_if(rows, [&](const auto&) { return rng.chance(lost); });
  }
  // Free pages can still hold replaced or erased records, before or after the current ones.
  MemoryBase::Contents stale = rng.chance(0.5) ? backend_at_start_ : MemoryBase::Contents();
  backend.readable = [intact = std::move(intact), stale = std::move(stale)](Space space,
                                                                            const Visitor& visit) {
    for (const MemoryBase::Contents* contents : {&stale, &intact, &stale}) {
      for (const auto& [key, value] : contents->live[static_cast<std::size_t>(space)]) {
        if (!visit(key, value)) return;
      }
    }
  };
}

Result<StoreDamage::Opened> StoreDamage::open(World& world, Counters& counters,
                                              const Options& schedule, test::FaultFileSystem& files,
                                              node::DataDirOptions options) {
  if (const std::optional<double> lost = std::exchange(backend_loss_, std::nullopt)) {
    test::FaultFileSystem::Backend* backend =
        files.backend_at(options.path + "/" + node::kBackendFile);
    CAPSTAN_ASSERT(backend != nullptr);
    backend->is_corrupt = true;
    if (options.want.mode == Mode::kAp) corrupt(*backend, *lost, world.rng.disk);
  }
  options.refills = true;  // the fault model damages only stores that peers can rebuild
  options.sector_bytes = schedule.sector_bytes;
  options.reserve_bytes = 0;
  Result<node::DataDir> data = node::open_data_dir(options, files);
  if (!data) return std::unexpected(data.error());
  if (std::exchange(must_be_impaired_, false) && !data->log.impaired) {
    world.fail("rot is not a torn tail", "a WAL lost durable records and is not impaired");
  }
  backend_at_start_ = static_cast<const MemoryBase&>(*data->base).contents();
  if (data->log.impaired) counters.add("rotten log found at start");
  if (data->log.torn_tail_cut) counters.add("torn tail cut");
  Recovered recovered = node::recovered_from(*data);
  return Opened{*std::move(data), std::move(recovered)};
}

}  // namespace capstan::sim
