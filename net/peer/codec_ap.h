// AP messages to bytes and back; the one place that names Cap'n Proto for this path.
#pragma once

#include <string>

#include "ap/wire/message.h"
#include "core/util/result.h"
#include "core/util/types.h"

namespace capstan::net {

// At most ap::kEnvelopeBytes longer than the packed body.
std::string encode(const ap::Message& message);

// `frame` must be 8-byte aligned, as net/peer/frame.h hands it out; other bytes are copied first. What
// it returns is well formed in the sense of ap/wire/message.h. kMalformed for anything else.
Result<ap::Message> decode_ap(ByteView frame);
// The same, but a large delta or sync slice has only its `packed` bytes, which are not checked yet.
// The engine unpacks and checks them in slices.
Result<ap::Message> decode_ap_for_engine(ByteView frame);

}  // namespace capstan::net
