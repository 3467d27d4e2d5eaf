#include "cp/state/command.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <utility>
#include <vector>

namespace capstan::cp {
namespace {

// Release 0.1.0 stored these numbers in the rows of request IDs (cp/state/state_machine.cc).
TEST_CASE("command: each type keeps its stored index") {
  const std::vector<std::pair<CommandBody, std::size_t>> stored{{PutView{}, 0},
                                                                {DeleteRangeRequest{}, 1},
                                                                {TxnRequest{}, 2},
                                                                {CompactRequest{}, 3},
                                                                {LeaseGrantRequest{}, 4},
                                                                {LeaseRevokeRequest{}, 5},
                                                                {LeaseKeepAliveRequest{}, 6},
                                                                {AlarmRequest{}, 9},
                                                                {AuthRequest{}, 11},
                                                                {OutcomeRequest{}, 12},
                                                                {KeyspaceRequest{}, 13},
                                                                {KeyspaceStep{}, 14}};
  for (const auto& [body, index] : stored) CHECK(body.index() == index);
}

}  // namespace
}  // namespace capstan::cp
