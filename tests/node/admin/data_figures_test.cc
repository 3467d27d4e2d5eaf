#include "node/admin/data_figures.h"

#include <doctest/doctest.h>

namespace capstan::node {
namespace {

constexpr Epoch kOwn{1}, kLikes{2}, kCart{3};

KeyspaceRules with(Epoch likes) {
  KeyspaceRules rules;
  rules.set({.prefix = "likes/", .mode = Mode::kAp, .epoch = likes});
  return rules;
}

Reply answer_of(Mode mode, Epoch epoch, Outcome outcome) {
  Reply reply;
  reply.mode = mode;
  reply.epoch = epoch;
  reply.outcome = outcome;
  return reply;
}

StatusResult told(const DataFigures& figures, Mode mode, Epoch asked) {
  StatusResult status;
  status.mode = mode;
  figures.tell(status, asked, kSecond);
  return status;
}

}  // namespace

TEST_CASE("data figures: what one keyspace refuses is not counted in another") {
  DataFigures figures;
  const auto write = [&](const Reply& reply, Micros took) {
    figures.record(true, reply, took, kSecond, with(kLikes));
  };
  write(answer_of(Mode::kCp, kOwn, Outcome::kFailed), 50'000);
  write(answer_of(Mode::kAp, kLikes, Outcome::kOkLocal), 100);
  write(answer_of(Mode::kAp, kLikes, Outcome::kOk), 100);
  CHECK(told(figures, Mode::kCp, kOwn).refused == 1);
  CHECK(told(figures, Mode::kCp, kOwn).writes == 0);
  CHECK(told(figures, Mode::kAp, kLikes).refused == 0);
  CHECK(told(figures, Mode::kAp, kLikes).writes == 2);
  const StatusResult all = told(figures, Mode::kCp, {});
  CHECK(all.refused == 1);
  CHECK(all.writes == 2);
}

TEST_CASE("data figures: nothing is kept of a keyspace that is over, but in the sum") {
  DataFigures figures;
  figures.record(false, answer_of(Mode::kAp, kLikes, Outcome::kOk), 100, kSecond, with(kLikes));
  figures.record(false, answer_of(Mode::kAp, kCart, Outcome::kOk), 100, kSecond, with(kCart));
  CHECK(told(figures, Mode::kAp, kLikes).reads == 0);
  CHECK(told(figures, Mode::kAp, kCart).reads == 1);
  CHECK(told(figures, Mode::kCp, {}).reads == 2);
}

}  // namespace capstan::node
