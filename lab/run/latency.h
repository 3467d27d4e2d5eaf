// Exact latency statistics. Percentiles use the nearest-rank method, so each one is a sample.
#pragma once

#include <cstdint>
#include <vector>

#include "core/util/time.h"

namespace capstan::lab {

class Latency {
 public:
  Latency() = default;
  explicit Latency(std::vector<Micros> samples);

  std::uint64_t count() const { return sorted_.size(); }
  // The smallest sample that at least `permille` / 1000 of the samples do not exceed. Returns -1
  // without samples.
  Micros at_permille(std::uint32_t permille) const;
  Micros p50() const { return at_permille(500); }
  Micros p99() const { return at_permille(990); }
  Micros max() const { return at_permille(1000); }
  Micros mean() const;  // -1 without samples
  void add(const Latency& other);
  const std::vector<Micros>& sorted() const { return sorted_; }

 private:
  std::vector<Micros> sorted_;
};

}  // namespace capstan::lab
