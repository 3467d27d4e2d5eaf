// Every server flag and feature gate of etcd 3.5 and 3.6, and what Capstan does with it.
//
// The parser accepts these rows in addition to option_table(), from every source of settings.
// `capstan help etcd` prints the same rows. A name may also carry the prefix "experimental-".
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "node/config/options.h"

namespace capstan::node {

enum class EtcdSupport : std::uint8_t {
  kHonored,
  kIgnored,  // irrelevant here; accepted with one log line
  kRefused,  // stops the start, unless the value is false, empty or etcd's default
};

struct EtcdFlag {
  EtcdSupport support;
  Option option;  // unless it is honored, `help` is the reason
};

// The rows of option_table() that etcd shares, followed by the flags that only this table has.
std::span<const EtcdFlag> etcd_flags();
// The gates of --feature-gates.
std::span<const EtcdFlag> etcd_feature_gates();

// `table`, followed by the rows of etcd_flags() that it lacks.
std::vector<Option> with_etcd_flags(std::span<const Option> table);
// The options that change the behavior of `capstan serve`.
std::vector<Option> serve_options();

std::string_view without_experimental(std::string_view name);

// Capstan's spelling of a value that only etcd uses, such as "fatal" for --log-level. Other values
// are returned unchanged.
std::string from_etcd_value(const Option& option, const std::string& value);

// Refuses unsupported settings, lists the irrelevant ones in `parsed.ignored`, and derives the
// options that an etcd flag implies.
Checked<void> apply_etcd_flags(Parsed& parsed);

// A warning for each ETCD_* variable that names no flag. `entries` have the form NAME=VALUE.
std::vector<std::string> unknown_etcd_variables(std::span<const std::string> entries);

// The three classes, wrapped at 80 columns.
std::string etcd_flags_help();

// Whether a CP node is configured with etcd's URL flags, variables or file. Its heartbeat interval
// and election timeout then default to etcd's.
bool uses_etcd_timings(const Parsed& parsed);

}  // namespace capstan::node
