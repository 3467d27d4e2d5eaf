#include "tests/support/checkout/source_dir.h"

namespace capstan::test {

std::string source_dir() { return CAPSTAN_SOURCE_DIR; }

}  // namespace capstan::test
