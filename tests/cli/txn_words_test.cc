#include "cli/txn_words.h"

#include <doctest/doctest.h>

#include "node/config/words.h"

namespace capstan::node {
namespace {

Checked<TxnRequest> txn_said(std::string_view text) {
  const auto words = split_words(text);
  REQUIRE(words);
  return parse_txn(*words);
}

}  // namespace

TEST_CASE("txn words: conditions, then, else; and may stand between, and a key be called so") {
  const auto txn = txn_said(
      "if value color != 'dark red' and mod then > 17 version and = 0\n"
      "then put color blue and del then get else\n"
      "else put and and and get color");
  REQUIRE(txn);
  REQUIRE(txn->compare.size() == 3);
  CHECK(txn->compare[0].target == CompareTarget::kValue);
  CHECK(txn->compare[0].result == CompareResult::kNotEqual);
  CHECK(txn->compare[0].value == "dark red");
  CHECK(txn->compare[1].target == CompareTarget::kMod);
  CHECK(txn->compare[1].result == CompareResult::kGreater);
  CHECK(txn->compare[1].range.key == "then");
  CHECK(txn->compare[1].number == 17);
  CHECK(txn->compare[2].range.key == "and");
  REQUIRE(txn->success.size() == 3);
  CHECK(std::get<PutRequest>(txn->success[0].op).value == "blue");
  CHECK(std::get<DeleteRangeRequest>(txn->success[1].op).range.key == "then");
  CHECK(std::get<RangeRequest>(txn->success[2].op).range.key == "else");
  REQUIRE(txn->failure.size() == 2);
  CHECK(std::get<PutRequest>(txn->failure[0].op).value == "and");
}

TEST_CASE("txn words: a batch needs no condition, and a condition alone is a question") {
  CHECK(txn_said("put a 1 and put b 2")->success.size() == 2);
  CHECK(txn_said("then put a 1")->success.size() == 1);
  CHECK(txn_said("if create a = 0")->compare.size() == 1);
  CHECK(txn_said("if create a = 0 else get a")->failure.size() == 1);
}

TEST_CASE("txn words: what is wrong is named") {
  const auto sentence = [](std::string_view text) {
    const auto txn = txn_said(text);
    return txn ? "" : txn.error().sentence;
  };
  CHECK(sentence("if vlaue a = 1 then get a")
            .starts_with("\"vlaue a = 1\" is not a valid condition. "));
  CHECK(sentence("if mod a = soon then get a")
            .starts_with("\"mod a = soon\" is not a valid condition. "));
  CHECK(sentence("if").starts_with("condition is missing. "));
  CHECK(sentence("put a 1 and").starts_with("operation is missing. "));
  CHECK(sentence("put a dark red").starts_with("\"red\" is not a valid operation. "));
  CHECK(sentence("if mod a = 1 then").starts_with("operation is missing. "));
  CHECK(sentence("put a 1 else put a 2").starts_with("\"else\" is unexpected"));
  CHECK(sentence("if mod a = 1 then get a else get b then get c")
            .starts_with("\"then\" is unexpected"));
}

TEST_CASE("words: quotes and backslashes keep them together, lines part them") {
  using List = std::vector<std::string>;
  CHECK(split_words(" a  b\tc\r\nd ") == List{"a", "b", "c", "d"});
  CHECK(split_words(R"('a "b' "c \"d\" \e\\" f\ g ''h "")") ==
        List{"a \"b", "c \"d\" \\e\\", "f g", "h", ""});
  CHECK(split_words("").value().empty());
  CHECK(!split_words("put a 'b"));
}

}  // namespace capstan::node
