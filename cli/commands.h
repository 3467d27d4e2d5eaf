// The subcommands of the program. Each takes what followed its name and returns the exit code;
// results go to stdout, talk to stderr.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/types.h"

namespace capstan::node {

using Args = std::span<const std::string>;

int serve_command(Args args);
int put_command(Args args);
int get_command(Args args);
int del_command(Args args);
int list_command(Args args);
int watch_command(Args args);
int incr_command(Args args);
int redis_command(Args args);
int txn_command(Args args);
int compact_command(Args args);
int lease_command(Args args);
int status_command(Args args);
int keyspace_command(Args args);
int switch_mode_command(Args args);
int top_command(Args args);
int members_command(Args args);
int outcome_command(Args args);
int conflicts_command(Args args);
int restore_lost_command(Args args);
int explain_command(Args args);
int heal_report_command(Args args);
int auth_command(Args args);
int user_command(Args args);
int role_command(Args args);
int backup_command(Args args);
int restore_command(Args args);
int lab_command(Args args);
int plan_command(Args args);
int config_command(Args args);
int completion_command(Args args);
int complete_command(Args args);

// What every node says of itself, or, by its epoch, of a keyspace with a group of its own.
class Cli;
int show_status(Cli& cli, Epoch keyspace);

// `capstan` alone.
std::string first_page();
// All commands, one line each.
std::string all_commands();
// `capstan help TOPIC`; empty when there is none. The lab's own pages are main.cc's.
std::string help_page(std::string_view topic);
// Every word `capstan help` and `capstan` know, for suggestions.
std::span<const std::string_view> command_names();

}  // namespace capstan::node
