// A copy of the users and roles that is independent of the replicated state.
#pragma once

#include <string>

#include "engine/auth.h"

namespace capstan::cp {

class AuthSnapshot final : public Auth {
 public:
  void assign(const Auth& source) { Auth::operator=(source); }
  std::string encode() const;
  // Returns false and changes nothing if the bytes are malformed.
  bool decode(ByteView bytes);

 private:
  static void fields(auto io, auto& snapshot);
};

}  // namespace capstan::cp
