#include "cp/state/auth_snapshot.h"

#include "core/util/fields.h"
#include "cp/state/auth.h"

namespace capstan::cp {

void AuthSnapshot::fields(auto io, auto& snapshot) {
  io.u8(snapshot.enabled_);
  io.varint(snapshot.revision_);
  io.bytes(snapshot.key_);
  io.map(snapshot.users_, kAsBytes, kAsUser);
  io.map(snapshot.roles_, kAsBytes, kAsRole);
}

std::string AuthSnapshot::encode() const {
  std::string out;
  fields(Fields(out), *this);
  return out;
}

bool AuthSnapshot::decode(ByteView bytes) {
  Reader in(bytes);
  AuthSnapshot read;
  fields(Fields(in), read);
  if (in.done()) assign(read);
  return in.done();
}

}  // namespace capstan::cp
