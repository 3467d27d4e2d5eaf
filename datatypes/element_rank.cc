#include "datatypes/element_rank.h"

namespace capstan::data {

std::string element_at(const DataStore& store, const Elements& elements, std::size_t index) {
  std::string element;
  store.transiently([&] {
    store.names(elements.name(), elements.end(), [&](ByteView name) {
      if (index-- > 0) return true;
      element = name.substr(elements.name().size());
      return false;
    });
  });
  return element;
}

}  // namespace capstan::data
