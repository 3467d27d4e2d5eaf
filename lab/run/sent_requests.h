// Fills the SentRequest records of a chosen operation.
#pragma once

#include <string>

#include "lab/run/client_transport.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

// "GET a, INCRBY b 1"
std::string request_text(const TxnRequest& txn);
KeyAccess access_of(const Operation& entry);
// Ends the last attempt of the request.
void record_reply(const ClientReply& reply, Micros now, SentRequest& request);

}  // namespace capstan::lab
