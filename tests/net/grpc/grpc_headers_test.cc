#include "net/grpc/grpc_headers.h"

#include <doctest/doctest.h>

namespace capstan::net {

TEST_CASE("request headers: each block starts afresh, and its size is bounded") {
  RequestHeaders headers;
  for (const bool http : {true, false}) {
    Call call;
    headers.begin();
    CHECK(headers.add(call, ":path", http ? "/a b" : "/etcdserverpb.KV/Put"));
    CHECK(headers.malformed() == http);
    CHECK(!headers.add(call, "x", std::string(4 * kHttpHeaderBytesMax, 'x')));
    CHECK((headers.finish() != nullptr) == http);
  }
}

}  // namespace capstan::net
