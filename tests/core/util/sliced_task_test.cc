#include "core/util/sliced_task.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <set>
#include <stdexcept>
#include <string>

namespace capstan {
namespace {

TEST_CASE("sliced task: a job pauses after each slice, and a short one does not") {
  SlicedTask task;
  std::size_t done = 0;
  CHECK(task.start([&] { SlicedTask::count_work(SlicedTask::kSliceWork - 1); }));
  CHECK(!task.start([&] {
    for (; done < 2 * SlicedTask::kSliceWork + 5; SlicedTask::count_work()) ++done;
  }));
  CHECK(done == SlicedTask::kSliceWork);
  SlicedTask::count_work(10 * SlicedTask::kSliceWork);  // outside the job
  CHECK(!task.resume());
  CHECK(done == 2 * SlicedTask::kSliceWork);
  CHECK(task.resume());
  CHECK(done == 2 * SlicedTask::kSliceWork + 5);
  CHECK(task.idle());
}

TEST_CASE("sliced task: a pinned job pauses only after the pin") {
  SlicedTask task;
  std::string steps;
  task.start([&] {
    {
      const SlicedTask::Pin pin;
      SlicedTask::count_work(3 * SlicedTask::kSliceWork);
      steps += 'a';
    }
    SlicedTask::count_work();
    steps += 'b';
  });
  CHECK(steps == "a");
  task.finish();
  CHECK(steps == "ab");
}

TEST_CASE("sliced task: postponed functions run after the job, in their order") {
  SlicedTask task;
  std::string steps;
  task.when_idle([&] { steps += 'a'; });
  task.start([] { SlicedTask::count_work(SlicedTask::kSliceWork); });
  task.when_idle([&] { steps += 'b'; });
  task.run_postponed();
  task.finish();
  task.when_idle([&] { steps += 'c'; });
  CHECK(steps == "a");
  task.run_postponed();
  CHECK(steps == "abc");
}

TEST_CASE("sliced task: jobs of two tasks alternate, and catch their own exceptions") {
  SlicedTask first, second;
  std::string caught;
  const auto job = [&](const char* name) {
    return [&caught, name] {
      try {
        std::set<std::size_t> numbers;
        while (numbers.size() < 2 * SlicedTask::kSliceWork) numbers.insert(numbers.size());
        clear_in_slices(numbers);
        if (numbers.empty()) throw std::runtime_error(name);
      } catch (const std::runtime_error& error) {
        caught += error.what();
      }
    };
  };
  CHECK(!first.start(job("1")));
  CHECK(!second.start(job("2")));
  second.finish();
  first.finish();
  CHECK(caught == "21");
}

}  // namespace
}  // namespace capstan
