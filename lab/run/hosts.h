// Hosts of their own for the nodes of a comparison: network namespaces with an address each, which
// the kernel's firewall parts, as the exercise does it.
//
//   n1 10.77.0.1 ─┐
//   n2 10.77.0.2 ─┼─ bridge ─ 10.77.0.254, the clients
//   n3 10.77.0.3 ─┘
//
// They lie within a namespace where this process may do what root may. So nobody need be root, the
// machine's own network is not touched, and all of it is gone with the process.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/util/result.h"
#include "lab/run/child_process.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {

class Hosts {
 public:
  // Starts this command anew within such a namespace, in the place of this process. Returns only if
  // it is there already, or cannot be.
  //   errors  kNotFound, with a sentence: this system has no such namespaces, or not for this user
  static Status move_in();

  // After that. `directory` exists, for what the tools say.
  static Result<std::unique_ptr<Hosts>> build(net::Loop& loop, std::uint32_t count,
                                              std::string directory);

  static std::string address(std::uint32_t host) { return "10.77.0." + std::to_string(host + 1); }
  // What a command line begins with that is to run there.
  static std::vector<std::string> under(std::uint32_t host);

  // Packets that a host drops from then on: of those that come from another, or go to it.
  struct Drop {
    std::uint32_t host, other;
    bool in, out;
    std::size_t above_bytes = 0;  // only larger ones
  };
  // `done` gets an empty string, or what went wrong.
  void drop(const std::vector<Drop>& drops, std::function<void(std::string)> done);
  // No host drops anything any more.
  void heal(std::function<void(std::string)> done);

 private:
  Hosts(net::Loop& loop, std::uint32_t count, std::string directory)
      : count_(count), directory_(std::move(directory)), loop_(loop) {}
  void run(const std::string& script, std::function<void(std::string)> done);

  struct Script {
    std::unique_ptr<ChildProcess> process;
    std::unique_ptr<net::Timer> looks;
  };
  std::uint32_t count_;
  std::string directory_;
  net::Loop& loop_;
  std::vector<std::unique_ptr<Script>> scripts_;
};

}  // namespace capstan::lab
