#include "net/service/absent.h"

namespace capstan::net {

namespace {

struct Row {
  std::string_view prefix;
  std::string_view sentence;    // empty: it is there
  std::string_view in_ap = {};  // it never will be there; empty: as `sentence`
};

constexpr Row kRows[] = {
    {"/v3lockpb.Lock/", "",
     "refused: locks require CP mode. In AP mode both sides of a partition could acquire the same "
     "lock. Not applied."},
    {"/v3electionpb.Election/", "",
     "refused: elections require CP mode. In AP mode both sides of a partition could elect a "
     "leader. Not applied."},
    {"/etcdserverpb.Maintenance/Snapshot", "this server does not provide backups"},
};

}  // namespace

Absence absence_of(std::string_view path, Mode mode) {
  for (const Row& row : kRows) {
    if (!path.starts_with(row.prefix)) continue;
    if (mode == Mode::kAp && !row.in_ap.empty()) {
      return {GrpcCode::kFailedPrecondition, Reason::kNotInAp, std::string(row.in_ap)};
    }
    if (!row.sentence.empty()) return {.sentence = std::string(row.sentence)};
  }
  // As grpc itself says it.
  const std::size_t slash = path.rfind('/');
  Absence out;
  out.sentence = "unknown method " +
                 std::string(slash == path.npos ? path : path.substr(slash + 1)) + " for service " +
                 std::string(slash == path.npos || slash == 0 ? "" : path.substr(1, slash - 1));
  return out;
}

}  // namespace capstan::net
