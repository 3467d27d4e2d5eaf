#include "lab/run/child_process.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <random>
#include <sstream>
#include <string_view>
#include <thread>

namespace capstan::lab {
namespace {

std::string errno_text(const std::string& call) { return call + ": " + std::strerror(errno); }

// Between fork and exec: only calls that are safe there.
[[noreturn]] void become(char* const* argv, char* const* envp, int output, pid_t parent) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) _exit(127);  // it died before we asked
  setpgid(0, 0);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  std::signal(SIGPIPE, SIG_DFL);
  const int null = open("/dev/null", O_RDONLY);
  if (null >= 0) dup2(null, STDIN_FILENO);
  dup2(output, STDOUT_FILENO);
  dup2(output, STDERR_FILENO);
  execve(argv[0], argv, envp);
  _exit(127);
}

// A socket bound to the loopback port (0: any), closed by the destructor.
class BoundSocket {
 public:
  explicit BoundSocket(std::uint16_t port) : fd_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    // As a node does: connections that are over may linger there.
    const int on = 1;
    setsockopt(fd_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    auto* raw = reinterpret_cast<sockaddr*>(&address);
    if (fd_ < 0 || bind(fd_, raw, size) != 0 || getsockname(fd_, raw, &size) != 0) return;
    port_ = ntohs(address.sin_port);
  }
  ~BoundSocket() {
    if (fd_ >= 0) close(fd_);
  }
  BoundSocket(const BoundSocket&) = delete;
  BoundSocket& operator=(const BoundSocket&) = delete;
  std::uint16_t port() const { return port_; }  // 0: could not be bound

 private:
  int fd_;
  std::uint16_t port_ = 0;
};

}  // namespace

Result<std::unique_ptr<ChildProcess>> ChildProcess::start(const std::vector<std::string>& args,
                                                          const std::string& output_path) {
  std::vector<std::string> words(args.size());  // the program may be the argument of a wrapper
  std::ranges::transform(args, words.begin(), surviving_path);
  const std::vector<char*> argv = exec_array(words);
  std::vector<char*> envp;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string_view text = *variable;
    if (!text.starts_with("CAPSTAN_") && !text.starts_with("ETCD_")) envp.push_back(*variable);
  }
  envp.push_back(nullptr);
  const int output = open(output_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (output < 0) return fail(ErrorCode::kIo, errno_text("open " + output_path));
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid == 0) become(argv.data(), envp.data(), output, parent);
  close(output);
  if (pid < 0) return fail(ErrorCode::kIo, errno_text("fork"));
  return std::unique_ptr<ChildProcess>(new ChildProcess(pid));
}

ChildProcess::~ChildProcess() { kill_and_reap(); }

bool ChildProcess::running() {
  if (status_) return false;
  int status = 0;
  if (waitpid(pid_, &status, WNOHANG) == pid_) status_ = status;
  return !status_;
}

std::string ChildProcess::ending() {
  if (running()) return "";
  if (WIFSIGNALED(*status_))
    return "was terminated by signal " + std::to_string(WTERMSIG(*status_));
  return "exited with code " + std::to_string(WEXITSTATUS(*status_));
}

void ChildProcess::signal(int number) {
  if (running()) kill(pid_, number);
}

void ChildProcess::kill_and_reap() {
  if (status_) return;
  kill(pid_, SIGKILL);
  int status = 0;
  while (waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
  }
  status_ = status;
}

Status ServerProcess::restart() {
  process.reset();
  Result<std::unique_ptr<ChildProcess>> started = ChildProcess::start(command, output);
  if (!started) return std::unexpected(started.error());
  process = std::move(*started);
  return {};
}

std::string ServerProcess::trouble() const {
  const std::string ending = process ? process->ending() : "";
  return ending.empty() ? "" : name + ' ' + ending + last_output();
}

std::string ServerProcess::last_output() const {
  constexpr std::size_t kBytesMax = 600;
  std::string text = file_text(output);
  if (text.size() > kBytesMax) {
    text.erase(0, text.size() - kBytesMax);
    // A partial first line is dropped, unless it is the only one.
    if (const std::size_t end = text.find('\n'); end < text.size() - 1) text.erase(0, end + 1);
  }
  return "; last output:\n" + text;
}

Result<std::unique_ptr<ScratchDirectory>> ScratchDirectory::create(const std::string& prefix) {
  const char* base = std::getenv("TMPDIR");
  std::string path =
      std::string(base != nullptr && *base != 0 ? base : "/tmp") + '/' + prefix + "XXXXXX";
  if (mkdtemp(path.data()) == nullptr) return fail(ErrorCode::kIo, errno_text("mkdtemp " + path));
  return std::unique_ptr<ScratchDirectory>(new ScratchDirectory(path));
}

ScratchDirectory::~ScratchDirectory() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
}

Status make_directory(const std::string& path) {
  if (mkdir(path.c_str(), 0700) != 0) return fail(ErrorCode::kIo, errno_text("mkdir " + path));
  return {};
}

bool is_free_port_pair(std::uint16_t port) {
  const BoundSocket first(port);
  const BoundSocket second(static_cast<std::uint16_t>(port + 1));
  return first.port() == port && second.port() == port + 1;
}

Result<std::uint16_t> free_port_pair() {
  // Below what the system gives to outgoing connections (Linux: from 32,768 on), or one of those
  // could take a port before its node does.
  constexpr unsigned kFirstPort = 10'000, kPairs = 11'000;
  static std::atomic<unsigned> next_pair = std::random_device()() % kPairs;
  for (int attempt = 0; attempt < 200; ++attempt) {
    const auto port = static_cast<std::uint16_t>(kFirstPort + 2 * (next_pair++ % kPairs));
    if (is_free_port_pair(port)) return port;
  }
  return fail(ErrorCode::kBusy, "no two consecutive loopback ports are free");
}

std::string file_text(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

bool write_file(const std::string& path, const std::string& text) {
  std::ofstream file(path, std::ios::binary | std::ios::trunc);
  file << text;
  file.close();
  return !file.fail();
}

std::vector<char*> exec_array(const std::vector<std::string>& strings) {
  std::vector<char*> array(strings.size() + 1);
  for (std::size_t i = 0; i < strings.size(); ++i) array[i] = const_cast<char*>(strings[i].c_str());
  return array;
}

std::string own_executable() {
  // The link changes when the file is renamed or deleted.
  static const std::string path = [] {
    std::error_code error;
    return std::filesystem::read_symlink("/proc/self/exe", error).string();
  }();
  return path;
}

std::string surviving_path(const std::string& word) {
  if (word.empty() || word != own_executable()) return word;
  std::error_code error;
  if (std::filesystem::equivalent(word, "/proc/self/exe", error)) return word;
  return std::filesystem::canonical("/proc/self", error) / "exe";
}

std::string program_on_path(const std::string& name) {
  const char* path = std::getenv("PATH");
  std::istringstream directories(path == nullptr ? "" : path);
  std::error_code ignored;
  for (std::string file; std::getline(directories, file, ':');) {
    file += '/' + name;
    if (std::filesystem::is_regular_file(file, ignored) && access(file.c_str(), X_OK) == 0)
      return file;
  }
  return "";
}

std::string machine_description() {
  utsname system;
  if (uname(&system) != 0) return "";
  return std::to_string(std::thread::hardware_concurrency()) + " cores, " + system.sysname + ' ' +
         system.release;
}

}  // namespace capstan::lab
