// Reads etcd's YAML configuration file (--config-file).
//
// A key is the name of a serve flag, except in the sections client-transport-security,
// peer-transport-security, socket-options and discovery-config. A null or empty value means the
// default, and a list is joined by commas. As in etcd, a duration without a unit counts
// nanoseconds, and an unknown key does not stop the start. It gets a warning.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "node/config/options.h"

namespace capstan::node {

struct EtcdFile {
  struct Entry {
    std::string value;   // as a flag would have it
    std::string origin;  // "etcd.yml: peer-transport-security.cert-file"
  };
  std::map<std::string, Entry, std::less<>> entries;  // by flag name
  std::vector<std::string> warnings;
};

// `table` holds the options that the file may set. `path` only labels messages.
Checked<EtcdFile> parse_etcd_file(std::span<const Option> table, const std::string& path,
                                  const std::string& text);

}  // namespace capstan::node
