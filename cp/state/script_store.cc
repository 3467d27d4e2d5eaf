#include "cp/state/script_store.h"

#include <string>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "cp/raft/mutants.h"
#include "datatypes/script_call.h"

namespace capstan::cp {
namespace {

constexpr ByteView kScriptRowPrefix = "cp/script/";

std::string script_row_name(std::uint64_t position) {
  std::string name(kScriptRowPrefix);
  put_u64_be(name, position);
  return name;
}

}  // namespace

void ScriptStore::load() {
  positions_.clear();
  scripts_.clear();
  end_ = 0;
  table_.scan(Space::kMeta, script_row_name(0), script_row_name(UINT64_MAX),
              [this](ByteView name, ByteView row) {
                Reader in(row);
                SharedScript script{std::string(in.bytes()), std::string(in.bytes())};
                CAPSTAN_ASSERT(in.done());
                index(Reader(name.substr(kScriptRowPrefix.size())).u64_be(),
                      std::make_shared<const SharedScript>(std::move(script)));
                return true;
              });
}

bool ScriptStore::resolve(TxnRequest& txn) {
  bool complete = true;
  each_shared_call(txn, [&](DataRequest& call) {
    if (!call.script->source.empty()) {
      if (!is_recent(call.script->digest)) append(call.script);
    } else if (const auto found = positions_.find(call.script->digest); found != positions_.end()) {
      call.script = scripts_.at(found->second);
    } else {
      complete = false;
    }
  });
  return complete;
}

bool ScriptStore::is_recent(ByteView digest) const {
  const auto found = positions_.find(digest);
  return found != positions_.end() && end_ - found->second <= kWindowBytes / 2;
}

void ScriptStore::append(const Script& script) {
  if (const auto old = positions_.find(script->digest); old != positions_.end()) erase(old->second);
  std::string row;
  put_bytes(row, script->digest);
  put_bytes(row, script->source);
  if (!Mutants::on(Mutant::kScriptNotStored)) table_.put(Space::kMeta, script_row_name(end_), row);
  index(end_, script);
  // The last row stays, because load() derives the end from it.
  while (scripts_.size() > 1 && end_ - scripts_.begin()->first > kWindowBytes) {
    erase(scripts_.begin()->first);
  }
}

void ScriptStore::index(std::uint64_t position, Script script) {
  end_ = position + size_of(*script);
  positions_.emplace(script->digest, position);
  scripts_.emplace(position, std::move(script));
  CAPSTAN_ASSERT(positions_.size() == scripts_.size());
}

void ScriptStore::erase(std::uint64_t position) {
  positions_.erase(scripts_.at(position)->digest);
  scripts_.erase(position);
  table_.erase(Space::kMeta, script_row_name(position));
}

}  // namespace capstan::cp
