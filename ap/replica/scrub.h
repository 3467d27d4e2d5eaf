// Looks at a whole copy as it lies on disk. A record that has changed there shows by its checksum;
// one that has vanished, or has come back, by the digests that each checkpoint keeps of the live
// cells of a bucket. So damage is found before anybody asks for what it has hit.
#pragma once

#include <array>
#include <functional>

#include "ap/replica/cell.h"
#include "core/storage/base.h"
#include "core/util/limits.h"
#include "core/util/result.h"

namespace capstan::ap {

// After all rows of a complete store, the digests are those of its saved state.
void add_to_digests(std::array<Digest, kBuckets>& digests, Space space, ByteView name,
                    ByteView row);

// kCorrupt: with what was found; other errors: the disk did not answer. Ends early, with success,
// when `stopped` says so.
//   cost  reads all of it, and about 1 us a cell; any thread
Status check_copy(const BaseView& copy, const std::function<bool()>& stopped);

}  // namespace capstan::ap
