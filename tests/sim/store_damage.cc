#include "tests/sim/store_damage.h"

#include <utility>

#include "ap/replica/refill.h"
#include "core/util/check.h"

namespace capstan::sim {
namespace {

std::size_t recoverable_records(test::FaultFs copy, const WalOptions& options) {
  copy.set_hook({});
  const std::unique_ptr<Directory> directory = copy.directory(kWal);
  const Result<Wal::Recovery> log = Wal::open(*directory, options);
  CAPSTAN_ASSERT(log);
  return log->records.size();
}

const char* lose_wal_segments(test::FaultFs& fs, Rng& rng) {
  std::vector<std::string> segments = fs.names(kWal);
  std::erase_if(segments, [](const std::string& name) { return !name.ends_with(".wal"); });
  if (segments.empty()) return "WAL was lost already";
  const std::string victim = segments[rng.below(segments.size())];
  const std::unique_ptr<Directory> directory = fs.directory(kWal);
  if (rng.chance(0.5)) {
    // The image must include the writes that a killed process left in the page cache.
    const Result<std::unique_ptr<File>> file = directory->open(victim);
    CAPSTAN_ASSERT(file && (*file)->sync());
    const std::string path = std::string(kWal) + "/" + victim;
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

const char* StoreDamage::strike(test::FaultFs& fs, const WalOptions& options, Rng& rng) {
  if (rng.chance(0.3)) {
    const bool missing = rng.chance(0.5);
    corrupt_backend(missing ? 1 : 0.2);
    if (missing) backend_at_start_ = {};
    return missing ? "backend deleted" : "backend corrupted";
  }
  const std::size_t before = recoverable_records(fs, options);
  const char* fault = lose_wal_segments(fs, rng);
  if (recoverable_records(fs, options) < before) expect_impaired();
  return fault;
}

std::vector<Change> StoreDamage::salvage(MemoryBase::Contents readable, double lost, Rng& rng,
                                         const std::vector<RecoveredRecord>& log) const {
  for (auto& rows : readable.live) {
    std::erase_if(rows, [&](const auto&) { return rng.chance(lost); });
  }
  // Free pages can still hold replaced or erased records, before or after the current ones.
  const MemoryBase::Contents none;
  const MemoryBase::Contents& stale = rng.chance(0.5) ? backend_at_start_ : none;
  const ap::WholeRecords each = [&](Space space, const Visitor& visit) {
    for (const MemoryBase::Contents* contents : {&stale, &std::as_const(readable), &stale}) {
      for (const auto& [key, value] : contents->live[static_cast<std::size_t>(space)]) {
        if (!visit(key, value)) return;
      }
    }
  };
  return ap::refill_rows(each, log);
}

Result<StoreDamage::Opened> StoreDamage::open(World& world, Counters& counters, Mode mode,
                                              Directory& directory, WalOptions options,
                                              std::unique_ptr<MemoryBase>& base) {
  options.backend_lost = backend_loss_ && mode == Mode::kCp;
  Result<Wal::Recovery> log = Wal::open(directory, options);
  if (!log) return std::unexpected(log.error());
  if (std::exchange(must_be_impaired_, false) && !log->impaired) {
    world.fail("rot is not a torn tail", "a WAL lost durable records and is not impaired");
  }
  if (const std::optional<double> lost = std::exchange(backend_loss_, std::nullopt)) {
    const auto old = std::exchange(base, std::make_unique<MemoryBase>());
    if (mode == Mode::kAp) {
      CAPSTAN_ASSERT(base->commit(salvage(old->contents(), *lost, world.rng.disk, log->records)));
    }
  }
  backend_at_start_ = base->contents();

  Opened opened{.wal = std::move(log->wal)};
  Recovered& recovered = opened.recovered;
  recovered.fresh = log->records.empty() && !log->impaired && base->bytes_used() == 0;
  recovered.records = std::move(log->records);
  recovered.salvaged = std::move(log->salvaged);
  if (const auto& gap = log->impaired) {
    recovered.impaired = gap->why;
    recovered.impaired_position = gap->position;
    recovered.impaired_last = gap->last_position;
    counters.add("rotten log found at start");
  }
  if (log->torn_tail_cut) counters.add("torn tail cut");
  return opened;
}

}  // namespace capstan::sim
