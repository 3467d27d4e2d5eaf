// Validates the keys of etcd's JWT signing methods.
#pragma once

#include <string>
#include <string_view>

#include "core/util/result.h"
#include "core/util/types.h"

namespace capstan::net {

// Returns bytes that identify the private key, however its file is formatted.
//
//   method       RS256, PS384, ES512, HS256, EdDSA and so on
//   private_key  PEM, or the secret itself for the HS methods
//   public_key   PEM, or empty; it must belong to `private_key`
//   errors       kInvalid, with a message that names the option at fault
Result<std::string> signing_key_identity(std::string_view method, ByteView private_key,
                                         ByteView public_key);

}  // namespace capstan::net
