// The pipelined writes of one connection as one command of the log (notation: core/util/coding.h).
//
//   writes = write, up to the end
//   write  = v 0, b key, b value                a put
//          | list(b argument)                   a data command, with its name
//
// Invariant: a batch has the effects and the results of its writes as consecutive commands. Each
// has the header of the batch, the next write ID, its own revision and its own budget, and can be
// refused alone. A data command stands for an ordered transaction that holds only that command.
#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "core/util/coding.h"
#include "cp/state/command.h"

namespace capstan::cp {

inline constexpr std::size_t kBatchWritesMax = 256;

// Fills the other fields from `batch.writes`. Returns false if they are malformed.
bool describe_writes(WriteBatch& batch);
// Stores the keys of the first writes, and returns their number.
std::size_t keys_of_writes(ByteView writes, std::span<ByteView> keys);

class WriteBatchBuilder {
 public:
  void add_put(ByteView key, ByteView value);
  // The command must write, and must not be a script.
  void add(const DataRequest& command);

  std::size_t size() const { return size_; }
  // The result is a view into the builder.
  WriteBatch batch() const { return {writes_, size_, adds_data_, counts_time_}; }

 private:
  std::string writes_;
  std::size_t size_ = 0;
  bool adds_data_ = false, counts_time_ = false;
};

// Presents the writes of a batch as commands. It reuses their memory, also for the next batch.
class WriteBatchReader {
 public:
  WriteBatchReader();

  // `batch` has been decoded, and holds a WriteBatch. Its bytes must outlive the reading.
  void begin(const Command& batch);
  // The result is valid until the next call. Null: there are no more writes.
  const Command* next();

 private:
  Reader in_{ByteView()};
  WriteId next_id_;
  Command put_, data_;
};

}  // namespace capstan::cp
