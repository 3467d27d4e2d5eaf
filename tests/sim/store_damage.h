// Damages the files of one simulated store while its node is down, and checks that the next start
// notices it.
#pragma once

#include <memory>
#include <optional>

#include "core/storage/memory_base.h"
#include "core/storage/wal.h"
#include "engine/engine.h"
#include "node/startup/data_dir.h"
#include "tests/sim/counters.h"
#include "tests/sim/options.h"
#include "tests/sim/world.h"
#include "tests/support/fault_file_system.h"

namespace capstan::sim {

inline constexpr ClusterId kCluster{0xc1a5};
inline constexpr const char* kRoot = "root";
inline constexpr const char* kWal = "root/wal";  // the log's directory

class StoreDamage {
 public:
  // Truncates or deletes WAL segments, or corrupts or deletes the backend. Returns the name of the
  // fault. `options` open the WAL in the directory `wal`.
  const char* strike(test::FaultFs& fs, const std::string& wal, const WalOptions& options,
                     Rng& rng);
  // Each record of the backend is unreadable with this probability.
  void corrupt_backend(double lost) { backend_loss_ = lost; }
  // The caller has damaged the WAL in a way that the next start must detect.
  void expect_impaired() { must_be_impaired_ = true; }

  struct Opened {
    node::DataDir data;
    Recovered recovered = {};
  };
  // Calls open_data_dir(). Fails the run if the WAL lost records without being impaired.
  Result<Opened> open(World& world, Counters& counters, const Options& schedule,
                      test::FaultFileSystem& files, node::DataDirOptions options);

 private:
  void corrupt(test::FaultFileSystem::Backend& backend, double lost, Rng& rng) const;

  bool must_be_impaired_ = false;
  std::optional<double> backend_loss_;
  MemoryBase::Contents backend_at_start_;
};

}  // namespace capstan::sim
