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

TEST_CASE("packed: only a float or a wide total changes the format of a counter") {
  const auto packed = [](const Amount& by, CounterKind kind) {
    Counter counter;
    counter.add({{{1}, 1}, {1}}, by, kind);
    counter.reset({{{2}, 1}, {1}});
    std::string bytes;
    put_counter(bytes, counter);
    Reader in(bytes);
    CHECK(read_counter(in) == counter);
    CHECK(in.done());
    return bytes;
  };
  CHECK(packed(INT64_MIN, CounterKind::kInteger).front() == 2);
  CHECK(packed(Amount(INT64_MIN) - 1, CounterKind::kInteger).front() == 0);
  CHECK(packed(5, CounterKind::kScore).front() == 0);

  const std::string bytes = packed(Amount::parse("1.25").value(), CounterKind::kFloat);
  const std::size_t at = bytes.find("1.25");
  for (const std::string& bad :
       {std::string(bytes).replace(at, 4, "1.20"), std::string(bytes).replace(at, 4, "1e25"),
        std::string(bytes).replace(at - 2, 1, "\3")}) {
    Reader in(bad);
    read_counter(in);
    CHECK(!in.ok());
  }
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
