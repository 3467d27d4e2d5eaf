// Makes the kernel fail the backend's system calls. Each case runs in a child process.
#include <doctest/doctest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstddef>

#include "core/storage/base.h"
#include "core/util/check.h"
#include "tests/support/skip.h"
#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

bool holds_in_child(const std::function<bool(Base&)>& check) {
  const test::TempDir temp;
  const pid_t child = ::fork();
  if (child == 0) ::_exit(check(**open_lmdb_base(temp.path())) ? 0 : 1);
  int status = -1;
  ::waitpid(child, &status, 0);
  return status == 0;
}

void intercept_system_call(std::uint32_t number, std::uint32_t action) {
  std::array<sock_filter, 4> filter{{{BPF_LD | BPF_ABS, 0, 0, offsetof(seccomp_data, nr)},
                                     {BPF_JMP | BPF_JEQ, 0, 1, number},
                                     {BPF_RET, 0, 0, action},
                                     {BPF_RET, 0, 0, SECCOMP_RET_ALLOW}}};
  const sock_fprog program{filter.size(), filter.data()};
  const bool installed = ::prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 &&
                         ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
  CAPSTAN_ASSERT(installed);
}

bool commit_fails_with(Base& base, ErrorCode code) {
  const Status done = base.commit({{Space::kNow, "k", std::string(1 << 20, 'v')}});
  return !done && done.error().code == code && !*base.get(Space::kNow, "k");
}

TEST_CASE("lmdb errors: a writeback error fails the commit") {
  if (::prctl(PR_GET_SECCOMP) < 0) return test::skip("seccomp is unavailable, as under qemu-user");
  CHECK(holds_in_child([](Base& base) {
    // Linux reports a writeback error once, so sync_file_range would hide it from fdatasync.
    intercept_system_call(SYS_sync_file_range, SECCOMP_RET_KILL_PROCESS);
    intercept_system_call(SYS_fdatasync, SECCOMP_RET_ERRNO | EIO);
    return commit_fails_with(base, ErrorCode::kIo);
  }));
}

TEST_CASE("lmdb errors: a short write means no space, and its pages are returned") {
  CHECK(holds_in_child([](Base& base) {
    const rlimit limit{500'000, 500'000};
    ::setrlimit(RLIMIT_FSIZE, &limit);
    errno = EIO;
    return commit_fails_with(base, ErrorCode::kNoSpace) && base.bytes_used() < 400'000;
  }));
}

}  // namespace
}  // namespace capstan
