// The data of a replica, as commands and leases use it (datatypes/data_store.h). This class has
// what does not depend on how the replica stores that data.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "ap/engine/executed.h"
#include "ap/replica/replica.h"
#include "ap/wire/packed.h"
#include "datatypes/data_store.h"

namespace capstan::ap {

class ClientStore : public EngineStore {
 public:
  struct Ttl {
    std::int64_t deadline = 0;
    std::int64_t lease = 0;  // 0 for none
  };

  ClientStore(Replica& replica, const Table& table, Executed& done)
      : replica_(replica), table_(table), done_(done) {}

  virtual std::optional<Ttl> ttl_of(const std::string& key) const = 0;
  virtual void give(const std::string& key, std::int64_t deadline, std::int64_t lease) = 0;
  // Deletes a lease, or a key that is attached to one.
  virtual void revoke(const std::string& key) = 0;

  void set_moment(const std::string& key, std::int64_t moment) final { give(key, moment, 0); }
  void keep(const std::string& name) final { add(name, 0); }
  const Table& table() const final { return table_; }

  ClusterVersion cluster_version() const { return replica_.cluster_version(); }
  bool decides() const final { return false; }
  bool merges_floats() const final { return cluster_version() >= ClusterVersion::k2; }
  bool version_4() const final { return cluster_version() >= ClusterVersion::k4; }
  std::int64_t now() const final { return replica_.wall() / kMillisecond; }
  std::int64_t earliest_now() const final { return replica_.time().earliest / kMillisecond; }
  std::int64_t latest_now() const final { return replica_.time().latest / kMillisecond; }
  std::string unique_name() const final {
    const Actor actor = replica_.actor();
    std::string name;
    put_dot(name, {actor, next(replica_.vector().of(actor))});
    return name;
  }
  void name_list_event(std::string_view event) override {
    replica_.key_events().name_list_event(event);
  }
  std::string member() const final { return member_name(replica_.member()); }
  bool knows_itself() const final { return replica_.knows_itself(); }
  void lacks(const std::string& key, std::int64_t amount) final {
    done_.wants.push_back({key, amount});
  }

  static std::string member_name(MemberId id) {
    std::string name;
    put_u64_be(name, id.value);
    return name;
  }

 protected:
  void wrote(const Dot& dot) {
    done_.last = dot;
    done_.wrote = true;
  }

  Replica& replica_;
  const Table& table_;
  Executed& done_;
};

}  // namespace capstan::ap
