#include "node/config/descriptor_limit.h"

#include <sys/resource.h>

namespace capstan::node {

std::size_t descriptor_limit() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

std::size_t inherited_descriptor_limit() {
  static const std::size_t inherited = descriptor_limit();
  return inherited;
}

void raise_descriptor_limit() {
  inherited_descriptor_limit();
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);
}

}  // namespace capstan::node
