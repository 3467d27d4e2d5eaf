// capstan backup: what `etcdctl snapshot save` writes, for capstan restore-backup.
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "net/http_client.h"
#include "net/json_text.h"
#include "net/uv_loop.h"
#include "node/cli.h"
#include "node/commands.h"

namespace capstan::node {
namespace {

using Json = nlohmann::json;

// A file that has its name only once all of it is on disk.
class NewFile {
 public:
  explicit NewFile(std::string path)
      : path_(std::move(path)),
        fd_(open((path_ + ".part").c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)) {
    if (fd_ < 0) failed();
  }
  ~NewFile() {
    if (fd_ >= 0) close(fd_);
    if (!kept_) unlink((path_ + ".part").c_str());
  }
  NewFile(const NewFile&) = delete;

  void write(std::string_view bytes) {
    while (trouble_.empty() && !bytes.empty()) {
      const ssize_t put = ::write(fd_, bytes.data(), bytes.size());
      if (put < 0 && errno != EINTR) failed();
      if (put > 0) bytes.remove_prefix(static_cast<std::size_t>(put));
    }
  }
  void keep() {
    if (!trouble_.empty()) return;
    if (fsync(fd_) != 0 || std::rename((path_ + ".part").c_str(), path_.c_str()) != 0) failed();
    kept_ = trouble_.empty();
  }
  const std::string& trouble() const { return trouble_; }

 private:
  void failed() { trouble_ = path_ + ".part: " + std::strerror(errno); }

  const std::string path_;
  const int fd_;
  bool kept_ = false;
  std::string trouble_;
};

}  // namespace

int backup_command(Args args) {
  auto cli = Cli::open("backup", args);
  if (!cli) return cli.error();
  if (cli->words().size() != 1) return cli->usage("expected an output file: capstan backup FILE");
  const auto path = expand_home(cli->words()[0], process_environment());
  if (!path) return cli->usage("cannot expand " + cli->words()[0] + ": HOME is not set.");
  int exit = kExitDone;
  const auto there = cli->ask("GET", "/api/v1/status", "", &exit);  // also logs in
  if (!there) return exit;
  const auto keyspaces = cli->ask(KeyspaceRequest{}, &exit);
  if (!keyspaces) return exit;
  std::vector<std::string> left_out;
  if (const auto* all = std::get_if<KeyspacesResult>(&keyspaces->reply.body)) {
    for (const KeyspaceRule& rule : all->rules) {
      if (rule.mode == Mode::kAp) left_out.push_back(printable(rule.prefix));
    }
  }
  NewFile file(*path);
  if (!file.trouble().empty()) return cli->usage(file.trouble());

  net::Loop loop;
  const auto http = net::HttpClient::create(loop);
  net::HttpCall call = cli->client().call_to(there->at);
  call.method = "POST";
  call.path = "/v3/maintenance/snapshot";
  call.body = "{}";
  call.timeout = 0;
  std::string rest, refusal;
  std::size_t size = 0;
  call.on_body = [&](std::string_view piece) {
    rest += piece;
    std::size_t begin = 0;
    for (std::size_t end; (end = rest.find('\n', begin)) != std::string::npos; begin = end + 1) {
      const Json line =
          Json::parse(rest.begin() + static_cast<std::ptrdiff_t>(begin),
                      rest.begin() + static_cast<std::ptrdiff_t>(end), nullptr, false);
      if (line.contains("error")) refusal = line["error"].value("message", std::string("refused"));
      if (!line.contains("result")) continue;
      const auto blob = net::base64_decoded(line["result"].value("blob", std::string()));
      size += blob ? blob->size() : 0;
      file.write(blob.value_or(""));
    }
    rest.erase(0, begin);
  };
  std::string broken;
  http->call(std::move(call), [&](Result<net::HttpResponse> response) {
    if (!response) broken = response.error().context;
    if (response && response->status != 200) refusal = "refused by " + to_text(there->at);
    loop.stop();
  });
  loop.run();
  if (!broken.empty() || !refusal.empty() || size == 0) {
    cli->complain("backup failed: " +
                  (!broken.empty() ? broken
                   : !refusal.empty()
                       ? refusal
                       : "the node sent no data (AP mode does not support backups)"));
    return broken.empty() ? kExitRefused : kExitUnreachable;
  }
  file.keep();
  if (!file.trouble().empty()) {
    cli->complain("backup failed: " + file.trouble());
    return kExitNo;
  }
  cli->talk(*path + ": " + std::to_string(size) + " bytes saved from " + to_text(there->at) +
            ". Restore it with capstan restore-backup.");
  if (!left_out.empty()) {
    cli->complain(
        "WARNING: the backup excludes the keys under " + listed(left_out) +
        ". AP keyspaces have no cluster-wide revision to back up; see capstan help backup.");
  }
  if (cli->json()) {
    const Json done{
        {"v", 1}, {"outcome", "ok"}, {"type", "backup"}, {"bytes", size}, {"left_out", left_out}};
    cli->print(done.dump());
  }
  return kExitDone;
}

}  // namespace capstan::node
