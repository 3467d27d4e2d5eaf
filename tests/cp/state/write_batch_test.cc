#include "cp/state/write_batch.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/cp/state/batch_model.h"

namespace capstan::test {
namespace {

std::string batch_with(ByteView writes) {
  return cp::encode_batch({.id = {{NodeId{1}, 1}, {1}},
                           .request_id = {},
                           .limits = RequestLimits().at(ClusterVersion::k5),
                           .body = cp::WriteBatch{writes}});
}

std::string batch_write(const std::vector<std::string>& arguments) {
  std::string write;
  put_varint(write, arguments.size());
  for (const std::string& argument : arguments) put_bytes(write, argument);
  return write;
}

}  // namespace

TEST_CASE("write batch: it has the effects and the results of its writes") {
  BatchModel model(2);
  CHECK(model.run(3000));
  using enum Reason;
  for (const Reason reason :
       {kNone, kNoSpace, kPermissionDenied, kWrongEpoch, kLimitExceeded, kSettled}) {
    INFO(to_text(reason));
    CHECK(model.reasons().contains(reason));
  }
}

TEST_CASE("write batch: the stored bytes do not change") {
  using namespace std::string_view_literals;
  cp::WriteBatchBuilder builder;
  builder.add_put("k", "v");
  builder.add({{"incr", "n"}});
  CHECK(batch_with(builder.batch().writes).ends_with("\x1c\x15\x1b\x0d\0\1k\1v\2\4incr\1n"sv));
}

TEST_CASE("write batch: a member decodes only what it can apply") {
  const std::string incr = batch_write({"incr", "n"});
  const std::string whole = batch_with(incr + incr);
  CHECK(std::get<cp::WriteBatch>(cp::decode_command(whole).value().body).size == 2);
  for (std::size_t size = 0; size < whole.size(); ++size) {
    CHECK(!cp::decode_command(whole.substr(0, size)));
  }
  std::string many;
  for (std::size_t i = 0; i <= cp::kBatchWritesMax; ++i) many += incr;
  for (const std::string& writes :
       {std::string(), many, incr.substr(0, 7), incr + '\0', batch_write({"incr"}),
        batch_write({"", "n"}), batch_write({"incr", "n", "1"}), batch_write({"future", "n"}),
        batch_write({"hget", "h", "f"}), batch_write({"script.run", "", "return 1", ""})}) {
    CAPTURE(writes);
    CHECK(!cp::decode_command(batch_with(writes)));
  }
}

}  // namespace capstan::test
