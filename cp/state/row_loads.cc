#include "cp/state/row_loads.h"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <string>

#include "core/util/concat.h"
#include "cp/state/live_rows.h"
#include "datatypes/data_command.h"
#include "datatypes/element.h"

namespace capstan::cp {
namespace {

bool load_key_pages(const PagedKeys& pages, ByteView key, const DataRequest* request,
                    const RowLoader::LoadRow& load) {
  constexpr std::size_t kElementsMax = 1024;  // bounds the time for a large request
  if (pages.is_rolling_back()) return false;
  std::string head = generation_name(key);
  head.pop_back();
  if (!pages.holds(head) || !load(Space::kNow, head) || request == nullptr) {
    return pages.has_rows_under(head);
  }
  const PagedKey& paged = pages.open(head);
  const auto step = static_cast<std::size_t>(command_of(*request)->element_step);
  const std::size_t end = std::min(request->args.size(), 2 + step * kElementsMax);
  for (const PagedKey::Collection& collection : paged.collections()) {
    if (step == 0) paged.prefetch_ends(collection, load);
    for (std::size_t i = 2; i < end; i += step) {
      paged.prefetch(concat(head, collection.suffix, request->args[i]), load);
    }
  }
  return pages.has_rows_under(head);
}

}  // namespace

RowLoader row_loader_of(const Mvcc& mvcc) {
  return {mvcc.table(), value_key_of,
          std::bind_front(load_key_pages, std::cref(mvcc.live().pages()))};
}

}  // namespace capstan::cp
