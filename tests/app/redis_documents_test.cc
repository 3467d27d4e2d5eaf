// Redis's commands on JSON documents, which Debian's Redis does not have.
#include <doctest/doctest.h>

#include <string>

#include "tests/app/redis_walk.h"

namespace capstan::node::redis {

TEST_CASE("redis: documents, by redis-cli") {
  const std::string kArray =
      "(error) ERR refused: array elements cannot be updated individually, because positional "
      "updates from both sides of a partition cannot be merged. Nothing changed. Replace the whole "
      "array, or use an object\n";
  walk(
      {
          cli("json.set d .a 1", "(error) ERR new objects must be created at the root\n"),
          cli(R"(json.set d $ '{"b":{"c d":1.50},"a":[1,{"x":"\u00fc"}]}')", "OK\n"),
          {"redis-cli -p $port json.get d indent '  ' newline '' space ' '",
           "{  \"a\": [    1,    {      \"x\": \"ü\"    }  ],  \"b\": {    \"c d\": 1.5  }}\n"},
          {R"(redis-cli -p $port json.get d '$.b["c d"]' a[-1].x)",
           "{\"$.b[\\\"c d\\\"]\":[1.5],\"a[-1].x\":[\"ü\"]}\n"},
          cli("json.get d .none", "(error) ERR Path '.none' does not exist\n"),
          cli("json.get d '$.none'", "\"[]\"\n"),
          cli("json.get none", "(nil)\n"),
          cli("json.get d '$..x'",
              "(error) ERR refused: '$..x' is not a path to a single value. Use $ for the root, "
              "$.a.b or $.a[\"b c\"] for a field, or $.a[0] for an array element. To get several "
              "values, read their parent\n"),
          cli("json.set d a[0] 2", kArray),
          cli("json.set d b.x.y 2", "(nil)\n"),
          cli("json.set d b nonsense",
              "(error) ERR the value is not valid JSON. Strings must be quoted\n"),
          cli(R"(json.merge d $ '{"b":{"c d":null,"n":5}}')", "OK\n"),
          cli("json.numincrby d b.n 3", "\"8\"\n"),
          cli("json.numincrby d '$.b.n' 0.5", "\"[8.5]\"\n"),
          cli("json.numincrby d a 1", "(error) ERR the value at this path is not a number\n"),
          cli("json.set d b.n 1 xx", "OK\n"),
          cli("json.set d b.n 2 nx", "(nil)\n"),
          cli("json.type d b", "\"object\"\n"),
          cli("json.objkeys d", "1) \"a\"\n2) \"b\"\n"),
          cli("json.mget d none '$.b'", "1) \"[{\\\"n\\\":1}]\"\n2) (nil)\n"),
          cli("get d",
              "(error) WRONGTYPE Operation against a key holding the wrong kind of value\n"),
          cli("hget d x",
              "(error) WRONGTYPE Operation against a key holding the wrong kind of value\n"),
          cli("rename d e", "OK\n"),
          cli("scan 0 type ReJSON-RL", "1) \"0\"\n2) 1) \"e\"\n"),
          cli("json.del e '$.a'", "(integer) 1\n"),
          cli("json.clear e", "(integer) 1\n"),
          cli("json.get e", "\"{}\"\n"),
          cli("del e", "(integer) 1\n"),
          cli("json.strlen e",
              "(error) ERR refused: this JSON command is not supported. Use JSON.SET to replace a "
              "string or array, JSON.NUMINCRBY to increment a number, or JSON.MERGE to update "
              "several fields\n"),
      },
      {
          cli("json.set d b.n 1 xx", kConditionRefusedInAp),
          cli("json.set d b.n 2 nx", kConditionRefusedInAp),
          cli("json.mget d none '$.b'", "1) \"[{\\\"n\\\":8.5}]\"\n2) (nil)\n"),
      },
      Judge::kNone);
}

TEST_CASE("redis: documents, by python3-redis") {
  if (!installed("/usr/lib/python3/dist-packages/redis/__init__.py")) return;
  const auto says = [](const std::string& once) {
    return python("documents",
                  "set True True None\n"
                  "places [2] {'eggs': 12, 'milk': 2} {'$.none': [], '$.who': ['Ada']}\n"
                  "counted [5] [b'integer']\n"
                  "within [[b'eggs', b'milk']] [2] [[False], None]\n"
                  "once " +
                      once +
                      "\n"
                      "gone 1 1 [{}]\n"
                      "all b'ReJSON-RL' 1 0\n");
  };
  walk({says("None")},
       {says("ResponseError: " +
             kConditionRefusedInAp.substr(12, kConditionRefusedInAp.size() - 13))},
       Judge::kNone);
}

}  // namespace capstan::node::redis
