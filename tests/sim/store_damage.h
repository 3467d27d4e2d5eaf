// Damages the files of one simulated store while its node is down, and recovers the store at the
// next start as open_data_dir and StoreManager do.
#pragma once

#include <memory>
#include <optional>

#include "core/storage/memory_base.h"
#include "core/storage/wal.h"
#include "engine/engine.h"
#include "tests/sim/counters.h"
#include "tests/sim/world.h"
#include "tests/support/fault_fs.h"

namespace capstan::sim {

inline constexpr ClusterId kCluster{0xc1a5};
inline constexpr const char* kRoot = "root";
inline constexpr const char* kWal = "wal";  // the log's directory

class StoreDamage {
 public:
  // Truncates or deletes WAL segments, or corrupts or deletes the backend. Returns the name of the
  // fault. `options` open the store's WAL.
  const char* strike(test::FaultFs& fs, const WalOptions& options, Rng& rng);
  // Each record of the backend is unreadable with this probability.
  void corrupt_backend(double lost) { backend_loss_ = lost; }
  // The caller has damaged the WAL in a way that the next start must detect.
  void expect_impaired() { must_be_impaired_ = true; }

  struct Opened {
    std::unique_ptr<Wal> wal;
    Recovered recovered = {};
  };
  // Replaces a corrupted backend. Fails the run if the WAL lost records without being impaired.
  Result<Opened> open(World& world, Counters& counters, Mode mode, Directory& directory,
                      WalOptions options, std::unique_ptr<MemoryBase>& base);

 private:
  std::vector<Change> salvage(MemoryBase::Contents readable, double lost, Rng& rng,
                              const std::vector<RecoveredRecord>& log) const;

  bool must_be_impaired_ = false;
  std::optional<double> backend_loss_;
  MemoryBase::Contents backend_at_start_;
};

}  // namespace capstan::sim
