// Redis's commands for expiring keys (datatypes/data_command.h, datatypes/expiry.h).
//
//   SET key value [PX ms | PXAT unix-ms | KEEPTTL] [NX | XX] [GET]    PERSIST key
//   GETEX key [PX ms | PXAT unix-ms | PERSIST]                        PTTL key
//   PEXPIRE key ms [NX | XX | GT | LT]                                PEXPIRETIME key
//   PEXPIREAT key unix-ms [NX | XX | GT | LT]
//   END key...   takes away those whose moment has come; the store's own
#pragma once

#include "core/api/key_range.h"
#include "datatypes/data_elements.h"

namespace capstan::data {

// When it ends; nullopt: it stays.
std::optional<std::int64_t> moment_of(const DataStore& store, const std::string& key);
bool has_ended(const DataStore& store, const std::string& key);
// The kind of the key's collection, unless it has none or has expired.
std::optional<CollectionKind> holds_collection(const DataStore& store, const std::string& key);
// The error of a string command on a collection.
DataError not_a_string(CollectionKind kind);
DataResult not_a_string(const DataStore& store, const std::string& key);
// The number of clients' keys with a TTL. The work is bounded, so the result includes internal
// expiry rows while more than 4,096 of them wait for removal, or directly after a burst of writes.
std::uint64_t expiring_keys(const Table& table);
void end_key(DataStore& store, const std::string& key);
// The same in pieces: of so many rows as are `left`, which it counts down. False: there are more.
bool end_some(DataStore& store, const std::string& key, std::size_t& left);
// It was written anew: it does not end by itself any more.
void stay(DataStore& store, const std::string& key);
// The same before the key's string is replaced.
void drop_ttl_for_put(DataStore& store, const std::string& key);
// The same of strings that are deleted.
void forget_moments(DataStore& store, const KeyBounds& bounds);
// It ends when it did before.
void put_keeping_moment(DataStore& store, const std::string& key, std::string value);
// Does what it does depend on the time?
bool counts_time(std::string_view command);
inline bool counts_time(const DataRequest& request) {
  return !request.args.empty() && counts_time(request.args[0]);
}

DataResult end(DataStore& store, const Args& args);
DataResult getex(DataStore& store, const Args& args);
DataResult persist(DataStore& store, const Args& args);
DataResult pexpire(DataStore& store, const Args& args);
DataResult pexpiretime(DataStore& store, const Args& args);
DataResult pttl(DataStore& store, const Args& args);
DataResult set(DataStore& store, const Args& args);

}  // namespace capstan::data
