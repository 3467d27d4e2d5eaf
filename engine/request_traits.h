// Properties of each request type.
#pragma once

#include "core/api/request.h"

namespace capstan {

// True if the request can change state. A transaction counts if either branch can.
bool is_write(const RequestBody& body);

}  // namespace capstan
