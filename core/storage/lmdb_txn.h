// Scope guards for calls into LMDB. Internal to the backend.
#pragma once

#include <lmdb.h>

#include <cerrno>
#include <utility>

namespace capstan::lmdb {

// Tells a crash handler which backend this thread is using.
class Inside {
 public:
  explicit Inside(const char* directory) : outer_(std::exchange(current, directory)) {}
  ~Inside() { current = outer_; }
  Inside(const Inside&) = delete;
  Inside& operator=(const Inside&) = delete;
  static const char* directory() { return current; }

 private:
  static inline thread_local const char* current = nullptr;
  const char* const outer_;
};

// Aborts unless committed. The environment's user context is its data directory.
class WriteTxn {
 public:
  explicit WriteTxn(MDB_env* env)
      : inside_(static_cast<const char*>(mdb_env_get_userctx(env))),
        code_(mdb_txn_begin(env, nullptr, 0, &txn_)) {
    errno = 0;  // for failed()
  }
  ~WriteTxn() {
    if (txn_ != nullptr) mdb_txn_abort(txn_);
  }
  WriteTxn(const WriteTxn&) = delete;
  WriteTxn& operator=(const WriteTxn&) = delete;
  int begun() const { return code_; }
  MDB_txn* get() const { return txn_; }
  int commit() { return mdb_txn_commit(std::exchange(txn_, nullptr)); }

 private:
  const Inside inside_;
  MDB_txn* txn_ = nullptr;
  int code_;
};

}  // namespace capstan::lmdb
