// Tells engine/row_loader.h where a CP store keeps its values and elements.
#pragma once

#include "cp/state/mvcc.h"
#include "engine/row_loader.h"

namespace capstan::cp {

// The result must not outlive `mvcc`.
RowLoader row_loader_of(const Mvcc& mvcc);

}  // namespace capstan::cp
