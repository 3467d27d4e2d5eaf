#include "tests/support/skip.h"

#include <doctest/doctest.h>

#include <atomic>
#include <iostream>

namespace capstan::test {
namespace {

std::atomic<bool> current_case_skipped = false;

// Prints the line "N passed, N failed, N skipped", which tools/run_suite.py reads.
class ResultCounter : public doctest::IReporter {
 public:
  explicit ResultCounter(const doctest::ContextOptions&) {}

  void test_case_start(const doctest::TestCaseData&) override { current_case_skipped = false; }
  void test_case_end(const doctest::CurrentTestCaseStats& stats) override {
    if (!stats.testCaseSuccess) {
      ++failed_;
    } else if (current_case_skipped) {
      ++skipped_;
    } else {
      ++passed_;
    }
  }
  void test_run_end(const doctest::TestRunStats&) override {
    std::cout << passed_ << " passed, " << failed_ << " failed, " << skipped_ << " skipped\n";
  }

  void report_query(const doctest::QueryData&) override {}
  void test_run_start() override {}
  void test_case_reenter(const doctest::TestCaseData&) override {}
  void test_case_exception(const doctest::TestCaseException&) override {}
  void subcase_start(const doctest::SubcaseSignature&) override {}
  void subcase_end() override {}
  void log_assert(const doctest::AssertData&) override {}
  void log_message(const doctest::MessageData&) override {}
  void test_case_skipped(const doctest::TestCaseData&) override {}  // excluded by a filter

 private:
  int passed_ = 0;
  int failed_ = 0;
  int skipped_ = 0;
};

REGISTER_LISTENER("result_counter", 1, ResultCounter);

}  // namespace

void skip(std::string_view reason) {
  current_case_skipped = true;
  std::cout << "skipped: " << reason << '\n';
}

}  // namespace capstan::test
