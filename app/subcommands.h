// The registry of subcommands, in the order of the reference manual.
#pragma once

#include "cli/subcommand.h"

// One line per descriptor: its namespace and its name.
// clang-format off
#define CAPSTAN_SUBCOMMANDS(X) \
  X(lab, kCompareCommand) \
  X(lab, kDemoCommand) \
  X(lab, kLearnCommand) \
  X(node, kServeCommand) \
  X(node, kStatusCommand) \
  X(node, kTopCommand) \
  X(node, kMembersCommand) \
  X(node, kAuthCommand) \
  X(node, kUserCommand) \
  X(node, kRoleCommand) \
  X(node, kBackupCommand) \
  X(node, kRestoreBackupCommand) \
  X(node, kExportEtcdCommand) \
  X(node, kCopyRedisCommand) \
  X(node, kPutCommand) \
  X(node, kGetCommand) \
  X(node, kDelCommand) \
  X(node, kListCommand) \
  X(node, kWatchCommand) \
  X(node, kIncrCommand) \
  X(node, kRedisCommand) \
  X(node, kTxnCommand) \
  X(node, kCompactCommand) \
  X(node, kOutcomeCommand) \
  X(node, kConflictsCommand) \
  X(node, kRestoreCommand) \
  X(node, kImportWritesCommand) \
  X(node, kExplainCommand) \
  X(node, kHealReportCommand) \
  X(node, kLeaseCommand) \
  X(node, kLabCommand) \
  X(node, kPlanCommand) \
  X(lab, kCheckCommand) \
  X(lab, kReplayCommand) \
  X(lab, kMaelstromCommand) \
  X(lab, kBenchCommand) \
  X(node, kConfigCommand) \
  X(node, kEtcdCommand) \
  X(node, kCompletionCommand) \
  X(node, kKeyspaceCommand) \
  X(node, kSwitchModeCommand) \
  X(node, kHelpCommand) \
  X(node, kVersionCommand) \
  X(node, kExitCommand) \
  X(node, kCompleteCommand)
// clang-format on

// NOLINTBEGIN(bugprone-macro-parentheses): the arguments are names, not expressions
#define CAPSTAN_DECLARE_SUBCOMMAND(layer, name) \
  namespace layer {                             \
  extern const node::Subcommand name;           \
  }
#define CAPSTAN_LIST_SUBCOMMAND(layer, name) &layer::name,
// NOLINTEND(bugprone-macro-parentheses)

namespace capstan {

CAPSTAN_SUBCOMMANDS(CAPSTAN_DECLARE_SUBCOMMAND)
inline constexpr const node::Subcommand* kSubcommands[] = {
    CAPSTAN_SUBCOMMANDS(CAPSTAN_LIST_SUBCOMMAND)};

}  // namespace capstan
