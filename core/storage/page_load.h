// A read from the disk that runs off the event loop.
#pragma once

#include <atomic>
#include <memory>

namespace capstan {

// Becomes true when the pages have been read, or the attempt has failed. Null means that no page is
// missing. A load may outlive its backend.
using PageLoad = std::shared_ptr<const std::atomic<bool>>;

inline bool is_pending(const PageLoad& load) { return load != nullptr && !*load; }

}  // namespace capstan
