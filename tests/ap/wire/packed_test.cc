#include "ap/wire/packed.h"

#include <doctest/doctest.h>

#include <string>

#include "ap/replica/cell.h"

namespace capstan::ap {

TEST_CASE("packed: a vector has room for every start that a group may see in years") {
  VersionVector vector;
  for (Incarnation start = 1; start <= 20'000; ++start) {
    vector.raise({NodeId{1 + start % 3}, start}, {start});
  }
  std::string bytes;
  put_vector(bytes, vector);
  Reader in(bytes);
  CHECK(read_vector(in) == vector);
  CHECK(in.done());
}

TEST_CASE("cell: a register that was written once takes 24 bytes beside its value") {
  Cell cell;
  cell.tag = {{1'800'000'000'000ull << 16}, {{{~0ull}, 3}, {1'000'000}}};
  cell.value = "v";
  cell.create = cell.mod = {1'000'000};
  cell.version = 1;
  CHECK(encode_cell(cell).size() == 24 + cell.value.size());
  for (const std::uint64_t version : {0u, 1u, 2u}) {
    for (const Revision create : {Revision{}, cell.mod}) {
      cell.version = version;
      cell.create = create;
      const Cell back = decode_cell(encode_cell(cell));
      CHECK(back.tag == cell.tag);
      CHECK(back.value == cell.value);
      CHECK(back.create == cell.create);
      CHECK(back.mod == cell.mod);
      CHECK(back.version == cell.version);
    }
  }
}

}  // namespace capstan::ap
