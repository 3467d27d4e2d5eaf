// Users and roles (engine/auth.h) in AP mode: rows of the store's own (datatypes/element.h), which travel,
// merge and are kept like any other. Each thing that can be said is a row by itself, so that
// nothing is lost of what two sides of a cut change in one user:
//
//   on                             the key that signs tokens, and root's password
//   role   name, id                that there is one
//   may    role's id, what, range  that it may read, or write, these keys
//   user   name, id                its password
//   has    user's id, role's id    that it has the role
//
// A row says yes or no. What two sides say of it at the same time stands beside each other
// (crdt/siblings.h), and then the safe side wins:
//
//   A: alice has no role r any more ──┐
//                                     ├─► not, until somebody gives it who has heard of both
//   B: takes it and gives it again  ──┘
//
//   no        wins over any yes whose writer had not heard of it
//   id        is drawn anew whenever a user or role is made. So what another side still does for
//             one that was deleted does nothing for the next of that name
//   password  the latest stays; the one that both replaced is over in any case
//   on        wins over off. While it is on there is a user root with the role root, whatever else
//             the rows say of it: a side that had not heard may have deleted it, and nobody could
//             ever help
//
// A node goes by what it has. Whom a cut keeps from hearing that a right was taken back goes on to
// grant it, and what was written by that right stays.
//
// Cost  a change, wherever it was made: one pass over all rows. A "no" goes with a later change,
//       once everybody has it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "ap/engine/executed.h"
#include "core/storage/table.h"
#include "core/util/coding.h"
#include "crdt/siblings.h"
#include "crdt/version_vector.h"
#include "engine/auth.h"

namespace capstan::ap {

class Replica;

class MergedAuth final : public Auth {
 public:
  MergedAuth(Replica& replica, const Table& table) : replica_(replica), table_(table) {}

  // Takes in the rows, if any has changed since.
  void follow();
  // By its client. What was refused has changed nothing.
  Executed apply(const AuthRequest& change);

  // Appends the rows in force and their version vector.
  void save(std::string& out) const;
  // Merges saved rows over those of the replica, which may have lost some. Changes are refused
  // until the replica has the rows again or has synced with every peer.
  bool restore(Reader& in);
  // Call this periodically, because the replica can catch up without changing a row.
  void review_restored();

 private:
  using Rows = std::map<std::string, Siblings>;
  struct Restored {
    VersionVector vector;
    Rows rows;
  };
  Rows stored_rows() const;
  bool merge_restored(Rows& into) const;

  void take(ByteView name, const Siblings& values);
  void take_on(const std::string& said);
  bool take_permission(ByteView row, const std::string& said);
  bool take_grant(ByteView row);

  void carry_out(const AuthRequest& change);
  void change_permission(const AuthRequest& change);
  void forget_idle();
  void say(const std::string& row, std::optional<std::string> what);
  void deny(const std::vector<std::string>& all);
  std::string new_row(const std::string& prefix);
  std::string new_password(const AuthRequest& change) const;
  std::vector<std::string> rows_from(const std::string& prefix) const;
  std::vector<std::string> ids_of(const std::string& prefix) const;
  std::string user_id(const std::string& user);
  std::vector<std::string> grants(const std::string& user, const std::string& role) const;

  Replica& replica_;
  const Table& table_;
  std::optional<Restored> restored_;
  Rows in_force_;                                 // only while restored_ is set
  std::optional<std::uint64_t> followed_;         // Replica::changes_of_users() then
  std::set<std::string> said_;                    // rows that say yes, and mean something
  std::vector<std::string> idle_;                 // the others
  std::map<std::string, std::string> names_;      // of users and roles, by id
  std::map<std::string, std::string> passwords_;  // by user: since when (big-endian), hash
  Dot last_;                                      // that a change has written
};

}  // namespace capstan::ap
