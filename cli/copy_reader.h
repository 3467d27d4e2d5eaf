// Bounds the replies of one server by bytes.
//
// Redis counts unsent replies towards `maxmemory`, and evicts keys before the next command of any
// client if it is above that limit. The replies in flight must therefore fit into its free memory.
// Redis limits a page only by its number of elements, so a read-only script runs the command first
// and returns the reply only if it is small enough. Redis evicts nothing during a script. A reply
// that cannot be divided into smaller pages arrives in slices.
//
// Without EVAL_RO, a server that can evict is read one element at a time, unless the whole value
// fits. Capstan needs neither, because it limits its replies and evicts only for stored data.
//
// Invariant: read() and next() require that no reply is outstanding, and have one in flight.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "cli/copy_connection.h"
#include "cli/copy_info.h"

namespace capstan::node::redis_copy {

inline constexpr std::uint64_t kPageBytes = 2 << 20;

class Reader {
 public:
  explicit Reader(Connection& connection) : connection_(connection) {}

  // Derives the bounds from the server's first INFO. A server that refuses INFO may be nearly full.
  void configure(const Info& info);
  // Follows the free memory of a server that can evict. It asks at most every 100 ms.
  void refresh();
  // read() fails with kMismatch, instead of loading an element above this size.
  void limit_elements(std::uint64_t bytes) { element_bytes_max_ = bytes; }

  Connection& connection() { return connection_; }
  bool can_evict() const { return can_evict_; }
  bool is_capstan() const { return is_capstan_; }
  bool has_other_clients() const { return has_other_clients_; }
  // Empty unless the server is known to evict when this memory is used up.
  std::optional<std::int64_t> free_bytes() const { return free_bytes_; }
  // The free memory that the smallest pages need.
  std::int64_t needed_bytes() const { return needed_bytes_; }
  // The bound for the replies of one pipeline or page.
  std::uint64_t page_bytes() const;
  // The bound for a single reply that cannot be divided.
  std::uint64_t reply_bytes() const;
  bool has_scripts();
  // Returns kMismatch for a size above the limit of limit_elements().
  Status check_element(std::uint64_t bytes) const;

  // Runs a read-only command.
  //
  //   key        its only key; null for SCAN
  //   divisible  whether the caller can ask for a smaller page
  //   errors     kTooLarge  only if `divisible`: the reply exceeds page_bytes()
  //              kMismatch  see limit_elements()
  //              kInvalid   the server has returned an error
  Result<OwnedReply> read(const std::string* key, const Words& command, bool divisible);

 private:
  OwnedReply run_script(ByteView script, const std::string* key, std::uint64_t offset,
                        std::uint64_t bytes, const Words& command);
  Result<OwnedReply> read_directly(const Words& command);
  Result<OwnedReply> read_in_slices(const std::string* key, const Words& command,
                                    std::uint64_t bytes_max);
  void measure_memory(const Info& info);

  Connection& connection_;
  bool is_capstan_ = false;
  bool can_evict_ = false;
  bool has_other_clients_ = false;
  std::optional<std::int64_t> free_bytes_;
  std::int64_t needed_bytes_ = 0;
  std::optional<bool> has_scripts_;  // empty until it is needed
  std::uint64_t element_bytes_max_ = UINT64_MAX;
  Micros measured_at_ = 0;
};

// Chooses the COUNT of successive pages, so that each stays within Reader::page_bytes().
class Pager {
 public:
  struct Bounds {
    std::size_t count_max;
    std::size_t first_count;
    std::uint64_t page_bytes = kPageBytes;
  };
  using Request = std::function<Words(std::size_t count)>;

  // `key` is as in Reader::read(), and must outlive the pager.
  Pager(Reader& reader, const std::string* key, Bounds bounds)
      : reader_(&reader), key_(key), bounds_(bounds), count_(bounds.first_count) {}

  // Reads one page. After an error it tries smaller ones, because a server can also limit a reply.
  Result<OwnedReply> next(const Request& request);
  // The COUNT of the last page.
  std::size_t count() const { return count_; }
  // Counts further bytes towards the last page, such as the values of its keys.
  void add_bytes(std::uint64_t bytes) { page_bytes_ += bytes; }

 private:
  Reader* reader_;
  const std::string* key_;
  Bounds bounds_;
  std::size_t count_;
  std::uint64_t page_bytes_ = 0;
};

}  // namespace capstan::node::redis_copy
