#include "cli/misrouted_restore.h"

#include <doctest/doctest.h>

#include <string>
#include <utility>
#include <vector>

#include "ap/replica/books.h"
#include "datatypes/element.h"

namespace capstan::node {
namespace {

Conflict misrouted_entry(std::string row, std::string id, std::string value, ByteView kind) {
  Conflict entry;
  entry.key = std::move(row);
  entry.loser_id = std::move(id);
  entry.loser_value = std::move(value);
  entry.loser_wall = 1000;
  entry.winner_value = kind;
  return entry;
}

std::string restore_script(std::vector<Conflict> writes) {
  std::string text;
  for (const DataRequest& command : commands_of(std::move(writes))) {
    for (const std::string& word : command.args) text += word + ' ';
    text.back() = ';';
  }
  return text;
}

TEST_CASE("misrouted restore: a list keeps the order of its positions") {
  const std::string list = collection_name("k", DataType::kList);
  CHECK(restore_script({misrouted_entry(list + "2", "n3:1:1", "b", ap::kMisroutedWrite),
                        misrouted_entry(list + "1", "n3:1:2", "a", ap::kMisroutedWrite)}) ==
        "rpush k a;rpush k b;");
}

TEST_CASE("misrouted restore: a counter that was recorded twice is added once") {
  CHECK(restore_script({misrouted_entry("k", "n3:1:9", "1.5", ap::kMisroutedIncrement),
                        misrouted_entry("k", "n3:1:10", "2.5", ap::kMisroutedIncrement),
                        misrouted_entry("k", "n3:1:1", "7", ap::kMisroutedWrite)}) ==
        "set k 7;incrbyfloat k 2.5;");
}

TEST_CASE("misrouted restore: an increment that a rebuild logged is added, not written") {
  Conflict lost = misrouted_entry("k", "n3:1:1", "4", "");
  CHECK(!is_lost_increment(lost));
  lost.loser_wall = 0;
  CHECK(restore_script({lost}) == "incrby k 4;");
}

TEST_CASE("misrouted restore: only the writes of one start of one node belong together") {
  const Conflict first = misrouted_entry("k", "n3:1:1", "a", ap::kMisroutedWrite);
  CHECK(are_restored_together(first, misrouted_entry("k", "n3:1:2", "1", ap::kMisroutedIncrement)));
  CHECK(!are_restored_together(first, misrouted_entry("k", "n3:2:1", "b", ap::kMisroutedWrite)));
  CHECK(!are_restored_together(first, misrouted_entry("j", "n3:1:2", "b", ap::kMisroutedWrite)));
}

}  // namespace
}  // namespace capstan::node
