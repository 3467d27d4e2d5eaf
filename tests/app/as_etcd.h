// The same lines of the shell against nodes of Capstan and, where it is installed, against a real
// etcd: what its users see must not differ.
#pragma once

#include <string>
#include <vector>

#include "tests/support/certificates.h"
#include "tests/support/temp_dir.h"

namespace capstan::node {

// "@" in it becomes the address that is asked, "@@" those of all nodes, with commas.
struct Line {
  std::string what, says;
  bool goes_on = false;  // a watch: looked at until it has said that
};

extern const std::string kEtcdctl;  // with the endpoint "@"

// What the lines are walked on, where it is not plain nodes.
struct Ground {
  std::vector<std::string> flags{};  // of every node, etcd's too
  std::string etcdctl{};             // flags it then needs to come in
  bool cluster = false;              // three nodes and no less, etcd's too
};

// TLS on the clients' port, and files for who comes there: ca.pem, NAME.pem, NAME.key.
struct TlsGround : Ground {
  explicit TlsGround(const std::vector<std::string>& names = {"client"});
  std::string path(const std::string& name) const { return directory.path() + "/" + name; }

  test::TempDir directory;
  test::Authority authority{"ca"};
};

// Against one node, three nodes (in turns) and etcd; slow builds: three nodes. Needs etcdctl.
void walk_all(const std::vector<Line>& lines, const Ground& ground = {});

std::string gateway(const std::string& path, const std::string& body);
std::string gateway_error(const std::string& text, int code);

}  // namespace capstan::node
