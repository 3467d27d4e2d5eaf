#include "net/resp/resp_sentinel.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/random.h"

namespace capstan::net {
namespace {

using SentinelFields = std::vector<std::pair<std::string_view, std::string>>;

void write_instance(RespWriter& out, const std::string& name, const Topology::Node& node,
                    const SentinelFields& more) {
  SentinelFields fields{{"name", name},
                        {"ip", node.address.host},
                        {"port", std::to_string(node.address.port)},
                        {"runid", node.name}};
  fields.insert(fields.end(), more.begin(), more.end());
  out.map(fields.size());
  for (const auto& [field, value] : fields) {
    out.bulk(field);
    out.bulk(value);
  }
}

std::size_t other_sentinels(const Topology& topology) {
  return static_cast<std::size_t>(std::ranges::count(topology.nodes, false, &Topology::Node::self));
}

void write_primary(RespWriter& out, const Topology& topology, const Topology::Node& primary) {
  write_instance(out, topology.service, primary,
                 {{"flags", "master"},
                  {"role-reported", "master"},
                  {"num-slaves", "0"},
                  {"num-other-sentinels", std::to_string(other_sentinels(topology))}});
}

void write_sentinels(RespWriter& out, const Topology& topology) {
  out.array(other_sentinels(topology));
  for (const Topology::Node& node : topology.nodes) {
    if (node.self) continue;
    write_instance(out, node.name, node,
                   {{"flags", node.connected ? "sentinel" : "s_down,sentinel,disconnected"}});
  }
}

// No negative answer suits all clients. Predis gives up after nil, redis-rb after an error, and
// Perl's client after an error or a disconnect. The query of Predis, which Perl spells alike,
// therefore gets another node: any ready node accepts writes, and Predis asks again if it does not.
// The others keep nil, because the next Sentinel can also announce the client to the primary.
bool gives_up_after_nil(const RespArgs& args) {
  return args[0] == "SENTINEL" && args[1] == "get-master-addr-by-name";
}

// The connected peers are known to be unready, so the others come first. Null without peers.
const Topology::Node* next_node_to_try(const Topology& topology, std::uint64_t seed) {
  std::vector<const Topology::Node*> candidates;
  for (const bool connected : {false, true}) {
    for (const Topology::Node& node : topology.nodes) {
      if (!node.self && node.connected == connected) candidates.push_back(&node);
    }
    if (!candidates.empty()) return candidates[Rng(seed).below(candidates.size())];
  }
  return nullptr;
}

}  // namespace

bool write_sentinel(RespWriter& out, const RespArgs& args, const Topology& topology,
                    std::uint64_t seed) {
  const Topology::Node* primary = topology.primary();
  const auto is = [&](std::string_view word) { return args.size() == 3 && is_word(args[1], word); };
  if (args.size() == 2 && is_word(args[1], "masters")) {
    out.array(primary != nullptr ? 1 : 0);
    if (primary != nullptr) write_primary(out, topology, *primary);
    return primary != nullptr;
  }
  if (is("get-master-addr-by-name")) {
    if (primary == nullptr && gives_up_after_nil(args)) primary = next_node_to_try(topology, seed);
    if (primary == nullptr || args[2] != topology.service) {
      out.null_array();  // the client asks the next Sentinel
      return false;
    }
    out.array(2);
    out.bulk(primary->address.host);
    out.bulk(std::to_string(primary->address.port));
    return true;
  }
  if (!is("master") && !is("sentinels") && !is("replicas") && !is("slaves")) {
    out.error(
        "ERR SENTINEL supports only MASTERS, and GET-MASTER-ADDR-BY-NAME, MASTER, SENTINELS and "
        "REPLICAS with a name");
  } else if (args[2] != topology.service) {
    out.error("ERR No such master with that name. --sentinel-name is " + topology.service);
  } else if (is("sentinels")) {
    write_sentinels(out, topology);
  } else if (!is("master")) {
    out.array(0);
  } else if (primary == nullptr) {
    out.error("CLUSTERDOWN this node knows no ready node. Ask another node.");
  } else {
    write_primary(out, topology, *primary);
    return true;
  }
  return false;
}

void write_role(RespWriter& out, bool accepts_writes) {
  if (accepts_writes) {
    out.array(3);
    out.bulk("master");
    out.number(0);
    return out.array(0);
  }
  out.array(5);
  out.bulk("slave");
  out.bulk("?");
  out.number(0);
  out.bulk("connect");
  out.number(-1);
}

}  // namespace capstan::net
