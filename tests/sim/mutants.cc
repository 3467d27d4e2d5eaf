#include "tests/sim/mutants.h"

#include <cstdlib>

#include "ap/wire/mutants.h"
#include "core/util/mutants.h"
#include "cp/raft/mutants.h"
#include "node/machine/mutants.h"

namespace capstan::sim {

#ifdef CAPSTAN_MUTANTS

namespace {

struct Switch {
  const char* name;
  bool* enabled;
};

// To register a switch, add a row here and a row to mutants.txt. A name works in both modes.
#define CAPSTAN_SWITCH(layer, name) {#name, &layer::mutants::name}
const Switch kSwitches[] = {
    CAPSTAN_SWITCH(ap, any_node),
    CAPSTAN_SWITCH(ap, any_still),
    CAPSTAN_SWITCH(ap, back_early),
    CAPSTAN_SWITCH(ap, reuse_actor),
    CAPSTAN_SWITCH(ap, no_removal_index),
    CAPSTAN_SWITCH(ap, early_cover),
    CAPSTAN_SWITCH(ap, forget_ahead),
    CAPSTAN_SWITCH(ap, fifo_only),
    CAPSTAN_SWITCH(ap, gc_unsafe),
    CAPSTAN_SWITCH(ap, gc_ack_only),
    CAPSTAN_SWITCH(ap, no_horizon),
    CAPSTAN_SWITCH(ap, trust_clock),
    CAPSTAN_SWITCH(ap, yes_wins),
    CAPSTAN_SWITCH(node, handover_unfinished),
    CAPSTAN_SWITCH(node, removed_node_writes),
    CAPSTAN_SWITCH(node, backup_omits_keyspace),
    CAPSTAN_SWITCH(node, backup_omits_warnings),
    {"30", &mutants::no_directory_sync},
    {"31", &mutants::rot_cut_as_torn},
    {"33", &mutants::sync_error_ignored},
    {"37", &mutants::watch_splits_revision},
    {"38", &mutants::progress_early},
};
#undef CAPSTAN_SWITCH

}  // namespace

bool plant(Mode, const std::string& name) {
  for (const Switch& one : kSwitches) {
    if (name == one.name) return *one.enabled = true;
  }
  const int number = std::atoi(name.c_str());
  if (number > 0) cp::Mutants::set(number);
  return number > 0;
}

#else

bool plant(Mode, const std::string&) { return false; }

#endif

}  // namespace capstan::sim
