// One half of a comparison that happens in one cluster: its consistent keys, or those of its
// available keyspace. Each half has its own clients, and keys with its own prefix; the nodes, and
// what is done to them, are the same.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "lab/run/cluster.h"
#include "lab/run/nodes.h"

namespace capstan::lab {

class Half : public Nodes {
 public:
  // The cluster is of mode CP and outlives this. The keyspace is made once its nodes are ready.
  Half(Cluster& cluster, Mode mode)
      : cluster_(cluster), mode_(mode), prefix_(mode == Mode::kCp ? "bank/" : "likes/") {}
  // An existing keyspace. Each request names its epoch, so the nodes refuse all other keys.
  Half(Cluster& cluster, const KeyspaceRule& rule)
      : cluster_(cluster),
        mode_(rule.mode),
        prefix_(rule.prefix),
        epoch_(rule.epoch),
        fence_(rule.epoch) {}
  std::string name_of(std::uint32_t node) const override { return cluster_.name_of(node); }

  Mode mode() const override { return mode_; }
  std::uint32_t size() const override { return cluster_.size(); }
  Micros now() const override { return cluster_.now(); }
  Ask asker() override;

  void count_ready(std::function<void(std::uint32_t)> done) override;
  void let_lead(std::uint32_t node, std::function<void(bool)> done) override {
    cluster_.let_lead(node, std::move(done));
  }
  void status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) override {
    cluster_.status_of(epoch_, node, std::move(done));
  }
  void status_json(std::uint32_t node, const TextCallback& done) override {
    constexpr Epoch kDefaultKeyspace{1};  // epoch 0 would count the requests of both halves
    cluster_.status_json_of(epoch_ ? epoch_ : kDefaultKeyspace, node, done);
  }
  std::string keyspace() const override { return epoch_ ? prefix_ : ""; }
  void books(std::uint32_t node, std::function<void(Result<BooksResult>)> done) override {
    cluster_.books_of(epoch_, node, std::move(done));
  }
  void conflicts(std::uint32_t node,
                 std::function<void(Result<std::vector<Conflict>>)> done) override;
  // Of both halves, since they share the links.
  void peer_bytes(std::uint32_t, std::function<void(std::int64_t)> done) override { done(-1); }
  std::string trouble() override { return cluster_.trouble(); }

  void cut(const Sides& sides, Fault fault, Micros for_micros,
           std::function<void(std::string)> done) override {
    cluster_.cut(sides, fault, for_micros, std::move(done));
  }
  void heal(std::function<void(std::string)> done) override { cluster_.heal(std::move(done)); }
  void pause(std::uint32_t node) override { cluster_.pause(node); }
  void resume(std::uint32_t node) override { cluster_.resume(node); }
  void kill(std::uint32_t node) override { cluster_.kill(node); }
  Status restart(std::uint32_t node) override { return cluster_.restart(node); }

 private:
  std::string prefix() const { return prefix_; }
  void make_keyspace(std::function<void(std::uint32_t)> done);

  Cluster& cluster_;
  const Mode mode_;
  const std::string prefix_;
  Epoch epoch_;  // AP: of the keyspace, once it is there
  Epoch fence_;
};

}  // namespace capstan::lab
