// What `capstan txn` is told, as words:
//
//   [if CONDITION...] [then] OPERATION... [else OPERATION...]
//
//   CONDITION   value KEY = TEXT, or version|create|mod KEY = NUMBER; also with !=, < and >
//   OPERATION   put KEY VALUE, get KEY, del KEY
//
// `and` may stand between two of a kind. Each has a fixed number of words, so that none of them
// needs a mark around it, and a key may be called `then`. Conditions alone are a question.
#pragma once

#include <span>
#include <string>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "node/config/options.h"

namespace capstan::node {

Checked<TxnRequest> parse_txn(std::span<const std::string> words);

// What holds of a key, as the condition that would: "value color = red", "mod color = 17".
//   kv   null: there is no such key
std::string fact(const Compare& asked, const KeyValue* kv);

}  // namespace capstan::node
