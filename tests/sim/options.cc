#include "tests/sim/options.h"

#include <algorithm>
#include <initializer_list>

#include "core/util/hash.h"

namespace capstan::sim {

namespace {

struct Flag {
  const char* name;
  bool Options::* member;
  double cp_chance, ap_chance;  // of being on
};

constexpr Flag kOptionFlags[] = {
    {"alarms", &Options::alarms, 0.2, 0},
    {"auth", &Options::auth, 0.25, 0},
    {"backup", &Options::backup, 0.25, 0.25},
    {"backups", &Options::backups, 0.3, 0},
    {"bridge", &Options::bridge, 0.45, 0.45},
    {"bursts", &Options::bursts, 0.45, 0.45},
    {"capacity", &Options::capacity, 0.25, 0.25},
    {"clock", &Options::clock, 0.45, 0.45},
    {"codec", &Options::codec, 0.3, 0.3},
    {"cold_rows", &Options::cold_rows, 0.15, 0.15},
    {"conditions", &Options::conditions, 0, 0.4},
    {"crash", &Options::crash, 0.45, 0.45},
    {"crash_all", &Options::crash_all, 0.22, 0.22},
    {"cut", &Options::cut, 0.45, 0.45},
    {"damage", &Options::damage, 0, 0.3},
    {"duplicate", &Options::duplicate, 0.15, 0.15},
    {"dying", &Options::dying, 0.45, 0.45},
    {"eviction", &Options::eviction, 0.12, 0.1},
    {"fast_boot", &Options::fast_boot, 0, 0.3},
    {"fence_crash", &Options::fence_crash, 0.6, 0.6},
    {"flap", &Options::flap, 0.45, 0.45},
    {"held_retries", &Options::held_retries, 0.15, 0.15},
    {"hole", &Options::hole, 0.25, 0},
    {"isolate", &Options::isolate, 0.45, 0.45},
    {"key_layout", &Options::key_layout, 0.8, 0.8},
    {"keyspaces", &Options::keyspaces, 0.3, 0.15},
    {"late", &Options::late, 0.5, 0.5},
    {"leases", &Options::leases, 0, 0.15},
    {"levels", &Options::levels, 0.15, 0.15},
    {"members", &Options::members, 0.25, 0.25},
    {"moves", &Options::moves, 0.3, 0},
    {"no_space", &Options::no_space, 0.45, 0.45},
    {"one_way", &Options::one_way, 0.45, 0.45},
    {"ordered", &Options::ordered, 0.4, 0.4},
    {"orphaned_ttls", &Options::orphaned_ttls, 0.15, 0},
    {"pause", &Options::pause, 0.45, 0.45},
    {"redis_history", &Options::redis_history, 0.4, 0.4},
    {"refusals", &Options::refusals, 0.3, 0.4},
    {"renewals", &Options::renewals, 0, 0.5},
    {"replace", &Options::replace, 0.15, 0.15},
    {"restart", &Options::restart, 0.45, 0.45},
    {"restored", &Options::restored, 0.15, 0.15},
    {"rot", &Options::rot, 0.25, 0.1},
    {"salvage_crash", &Options::salvage_crash, 0, 0.3},
    {"scripts", &Options::scripts, 0.15, 0.1},
    {"second_cluster", &Options::second_cluster, 0.15, 0.15},
    {"sequences", &Options::sequences, 0, 0.4},
    {"slow_process", &Options::slow_process, 0.45, 0.45},
    {"stall", &Options::stall, 0.45, 0.45},
    {"sync_error", &Options::sync_error, 0.45, 0.45},
    {"sync_no_space", &Options::sync_no_space, 0.25, 0.25},
    {"upgrade", &Options::upgrade, 0.2, 0.2},
    {"vote_crash", &Options::vote_crash, 0.2, 0},
    {"win_cut", &Options::win_cut, 0.2, 0},
    {"wipe", &Options::wipe, 0.25, 0.25},
    {"witness", &Options::witness, 0.2, 0},
    {"write_batches", &Options::write_batches, 0.6, 0.6},
    {"zones", &Options::zones, 0.15, 0.3},
};

// Draws each value from the stream of its own name.
class OptionDraws {
 public:
  explicit OptionDraws(std::uint64_t seed) : seed_(seed) {}

  template <class T>
  T one_of(std::string_view name, std::initializer_list<T> values) const {
    return values.begin()[named_stream(seed_, name).below(values.size())];
  }
  std::int64_t between(std::string_view name, std::int64_t low, std::int64_t high) const {
    return named_stream(seed_, name).between(low, high);
  }
  bool chance(std::string_view name, double share) const {
    return named_stream(seed_, name).chance(share);
  }

 private:
  std::uint64_t seed_;
};

void draw_flags(Options& o, const OptionDraws& draw, const Overrides& overrides) {
  const bool cp = o.mode == Mode::kCp;
  for (const Flag& flag : kOptionFlags) {
    const auto given = overrides.find(flag.name);
    o.*flag.member = given != overrides.end()
                         ? given->second
                         : draw.chance(flag.name, cp ? flag.cp_chance : flag.ap_chance);
  }
  // These workloads need keyspaces, or meet their hardest cases there.
  if (!overrides.contains("keyspaces")) {
    if (o.levels) o.keyspaces |= draw.chance("keyspaces with levels", cp ? 0.7 : 0.3);
    if (o.members && !cp) o.keyspaces |= draw.chance("keyspaces with members", 0.3);
    o.keyspaces |= o.eviction;
  } else if (!o.keyspaces && !cp && !overrides.contains("scripts")) {
    o.scripts = false;
  }
  if (o.scripts && !cp) o.keyspaces = true;  // the permission to write is a keyspace setting
}

void draw_clients(Options& o, const OptionDraws& draw) {
  const bool cp = o.mode == Mode::kCp;
  o.clients = static_cast<int>(draw.between("clients", 2, 6));
  o.keys = draw.one_of("keys", {1, 3, 6, 20});
  o.think_max = draw.one_of<Micros>("think_max", {5, 30, 120}) * kMillisecond;
  o.client_timeout = draw.one_of<Micros>("client_timeout", {300, 2'000}) * kMillisecond;
  o.reads = cp ? draw.one_of("reads", {0.2, 0.4, 0.6}) : 0.1;
  o.deletes = draw.one_of("deletes", {0.0, 0.1, 0.3});
  if (!cp) o.additions = draw.one_of("additions", {0.0, 0.05, 0.2});
  if (o.damage) o.additions = 0.3;  // what is brought back twice, or not, shows in their sum
  o.txns = draw.one_of("txns", {0.0, 0.1, 0.3});
  o.ranges = cp ? draw.one_of("ranges", {0.0, 0.1, 0.2}) : 0.0;
  o.retries = draw.one_of("retries", {0.0, 0.5, 1.0});
  o.request_ids = cp ? draw.one_of("request_ids", {0.0, 0.5, 1.0}) : 0.0;
  o.watchers = static_cast<int>(draw.between("watchers", 0, cp ? 4 : 2));
  WatchBounds& watches = o.watches;
  watches.message_bytes =
      draw.one_of<std::size_t>("watch_message_bytes", {1, 300, watches.message_bytes});
  watches.scan_changes =
      draw.one_of<std::size_t>("watch_scan_changes", {1, 10, watches.scan_changes});
  watches.hits = draw.one_of<std::size_t>("watch_hits", {1, 3, watches.hits});
  if (!cp) {
    watches.recent_bytes =
        draw.one_of<std::size_t>("watch_recent_bytes", {1, 3'000, watches.recent_bytes});
  }
  o.watch_pause_max = draw.one_of<Micros>("watch_pause_max", {1, 50, 1'000}) * kMillisecond;
}

void draw_network(Options& o, const OptionDraws& draw) {
  o.delay_min = draw.one_of<Micros>("delay_min", {20, 100, 500});
  o.delay_max = o.delay_min + draw.one_of<Micros>("delay_max", {50, 1'000, 5'000, 20'000});
  o.slow = draw.one_of("slow", {0.0, 0.0, 0.01, 0.1});
  o.slow_max = draw.one_of<Micros>("slow_max", {50, 300, 1'000}) * kMillisecond;
  o.sites = draw.one_of("sites", {2, 2, 3});
  o.link_bytes_per_second =
      draw.one_of<std::uint64_t>("link_bytes_per_second", {125'000, 1'250'000, 12'500'000});
  o.link_delay = draw.one_of<Micros>("link_delay", {0, 2, 10}) * kMillisecond;
  if (draw.chance("some without a zone", 0.2)) o.zoned_machines = o.nodes - 1;
  // Over TCP nothing is lost or doubled inside a connection; the machines must bear it all the
  // same.
  if (o.ordered) return;
  o.loss = draw.one_of("loss", {0.0, 0.01, 0.05, 0.2});
  o.duplicates = draw.one_of("duplicates", {0.0, 0.02, 0.2});
  o.replays = draw.one_of("replays", {0.0, 0.01, 0.1});
}

void draw_process_and_disk(Options& o, const OptionDraws& draw) {
  o.turn_max = draw.one_of<std::size_t>("turn_max", {0, 0, 1, 8});
  o.tick_drift = draw.one_of("tick_drift", {0.0, 0.0, 0.1});
  o.sync_min = draw.one_of<Micros>("sync_min", {20, 100});
  o.sync_max = o.sync_min + draw.one_of<Micros>("sync_max", {50, 1'000, 10'000, 50'000});
  o.segment_bytes = draw.one_of<std::size_t>("segment_bytes", {16, 32, 128}) * 1024;
  // The server uses 4096. Releases 0.1.0 and 0.2.0 wrote their logs with 512.
  o.sector_bytes = draw.one_of<std::size_t>("sector_bytes", {512, 512, 4096});
  o.checkpoint_max = draw.one_of<Micros>("checkpoint_max", {2, 50, 500}) * kMillisecond;
  o.checkpoint_bytes = draw.one_of<std::size_t>("checkpoint_bytes", {512, 4'096, 1 << 20});
  o.checkpoint_interval =
      draw.one_of<Micros>("checkpoint_interval", {200, 1'000, 30'000}) * kMillisecond;
  // So small that a full join's list is read in pieces, which else takes a large store.
  o.sync_list_keys = draw.one_of<std::size_t>("sync_list_keys", {1, 3, kSyncListKeys});
  o.sync_deleted_keys = draw.one_of<std::size_t>("sync_deleted_keys", {0, 4, kCollectedDeletesMax});
  o.change_index_bytes = draw.one_of<std::size_t>(
      "change_index_bytes", {0, 8'000, kChangeIndexBytes, kChangeIndexBytes});
  o.sync_slice_bytes = draw.one_of<std::size_t>("sync_slice_bytes", {1, 100, kSyncSliceBytes});
}

void draw_cp_settings(Options& o, const OptionDraws& draw) {
  o.compactions = draw.one_of("compactions", {0.0, 0.02, 0.1});
  o.sweep_changes = draw.one_of<std::size_t>("sweep_changes", {5, 50, kSweepChanges});
  o.cp_page_bytes = draw.one_of<std::size_t>("cp_page_bytes", {1, 100, kCpPageBytes});
  const std::int64_t rule = draw.between("auto_compaction", 0, 3);
  if (rule == 0) {
    o.auto_compaction.keep_for = draw.one_of<Micros>("auto_keep_for", {500, 3'000}) * kMillisecond;
  } else if (rule == 1) {
    o.auto_compaction.keep_revisions = draw.one_of<std::uint64_t>("auto_keep_revisions", {1, 20});
    o.auto_compaction.revision_interval = 500 * kMillisecond;
  }
  o.compare_interval = draw.one_of<Micros>("compare_interval", {100, 1'000, 10'000}) * kMillisecond;
  o.lease_holders = draw.one_of("lease_holders", {0, 0, 1, 3});
  if (draw.chance("sliced ranges", 0.5)) {
    o.range_slice_keys = draw.one_of<std::size_t>("range_slice_keys", {1, 2, 3, 4});
  }
  o.quotas = draw.one_of("quotas", {0, 0, 0, 0, 0, 0, 0, 1, 1, o.nodes});
  o.past_segments = draw.one_of<std::size_t>("past_segments", {0, 1, kWalPastSegments});
  o.log_window_bytes =
      draw.one_of<std::size_t>("log_window_bytes", {5'000, 20'000, kLogWindowBytes});
  o.log_read_bytes =
      draw.one_of<std::size_t>("log_read_bytes", {20'000, 100'000, o.log_read_bytes});
  // Each read waits for a checkpoint: so slow, and by so little, nobody catches up in time; nor
  // does anybody where what is written meanwhile has to be read once more.
  if (o.checkpoint_max > 100 * kMillisecond) {
    o.log_read_bytes = std::max<std::size_t>(o.log_read_bytes, 100'000);
    o.log_window_bytes = std::max<std::size_t>(o.log_window_bytes, 50'000);
  }
  if (o.keyspaces) o.sweep_changes = std::max<std::size_t>(o.sweep_changes, 50);
}

}  // namespace

Rng named_stream(std::uint64_t seed, std::string_view name) { return Rng(xxh3(name, seed)); }

bool is_flag(const std::string& name) {
  return std::ranges::any_of(kOptionFlags, [&](const Flag& flag) { return flag.name == name; });
}

Overrides flags_of(const Options& options) {
  Overrides flags;
  for (const Flag& flag : kOptionFlags) flags[flag.name] = options.*flag.member;
  return flags;
}

Options draw_options(Mode mode, std::uint64_t seed, const Overrides& overrides) {
  const OptionDraws draw(seed);
  const bool cp = mode == Mode::kCp;
  Options o;
  o.mode = mode;
  draw_flags(o, draw, overrides);
  o.nodes = draw.one_of("nodes", {3, 3, 3, 3, 4, 5});
  if (o.members) o.spares = cp ? 2 : draw.one_of("spares", {1, 2});
  o.old_version = static_cast<ClusterVersion>(
      draw.between("old_version", 1, number_of(ClusterVersion::kNewest) - 1));
  if (o.levels || (!cp && ((o.salvage_crash && o.damage) || o.scripts || o.leases))) {
    o.chaos = draw.between("chaos", 2, 6) * kSecond;
  } else {
    o.chaos = cp ? draw.between("chaos", 3, 10) * kSecond
                 : draw.between("chaos", 8, 30) * 100 * kMillisecond;
  }
  o.fault_gap = draw.one_of<Micros>("fault_gap", {150, 400, 900, cp ? 2'000 : 100}) * kMillisecond;
  draw_clients(o, draw);
  draw_network(o, draw);
  draw_process_and_disk(o, draw);
  if (cp) draw_cp_settings(o, draw);
  // A few members do what else only large groups do.
  if (!cp && draw.chance("watch_all_max", 0.3)) o.watch_all_max = 2;
  if (!cp && draw.chance("push_all_max", 0.3)) o.push_all_max = 2;
  return o;
}

std::string to_text(const Options& o) {
  std::string text;
  const auto number = [&](const char* name, auto value) {
    text += std::string(text.empty() ? "" : " ") + name + "=" + std::to_string(value);
  };
  number("nodes", o.nodes);
  number("clients", o.clients);
  number("keys", o.keys);
  number("chaos_us", o.chaos);
  number("think_us", o.think_max);
  number("client_timeout_us", o.client_timeout);
  number("reads", o.reads);
  number("deletes", o.deletes);
  number("additions", o.additions);
  number("txns", o.txns);
  number("ranges", o.ranges);
  number("compactions", o.compactions);
  number("retries", o.retries);
  number("request_ids", o.request_ids);
  number("delay_min", o.delay_min);
  number("delay_max", o.delay_max);
  number("slow", o.slow);
  number("slow_max", o.slow_max);
  number("loss", o.loss);
  number("duplicates", o.duplicates);
  number("replays", o.replays);
  if (o.capacity || o.zones) number("sites", o.sites);
  if (o.capacity) number("link_bytes_per_second", o.link_bytes_per_second);
  if (o.capacity) number("link_delay", o.link_delay);
  if (o.zones) number("zoned_machines", std::min(o.zoned_machines, o.nodes + o.spares));
  number("turn_max", o.turn_max);
  number("sync_min", o.sync_min);
  number("sync_max", o.sync_max);
  number("segment_bytes", o.segment_bytes);
  number("sector_bytes", o.sector_bytes);
  number("checkpoint_max", o.checkpoint_max);
  number("checkpoint_bytes", o.checkpoint_bytes);
  number("past_segments", o.past_segments);
  number("log_window_bytes", o.log_window_bytes);
  number("log_read_bytes", o.log_read_bytes);
  number("checkpoint_interval", o.checkpoint_interval);
  number("sync_list_keys", o.sync_list_keys);
  number("sync_deleted_keys", o.sync_deleted_keys);
  number("change_index_bytes", o.change_index_bytes);
  number("sync_slice_bytes", o.sync_slice_bytes);
  number("watch_all_max", o.watch_all_max);
  number("push_all_max", o.push_all_max);
  number("sweep_changes", o.sweep_changes);
  number("cp_page_bytes", o.cp_page_bytes);
  number("range_slice_keys", o.range_slice_keys);
  number("compare_interval", o.compare_interval);
  number("auto_keep_for", o.auto_compaction.keep_for);
  number("auto_keep_revisions", o.auto_compaction.keep_revisions);
  number("watchers", o.watchers);
  number("lease_holders", o.lease_holders);
  number("watch_message_bytes", o.watches.message_bytes);
  number("watch_scan_changes", o.watches.scan_changes);
  number("watch_hits", o.watches.hits);
  number("watch_recent_bytes", o.watches.recent_bytes);
  number("watch_pause_max", o.watch_pause_max);
  number("quotas", o.quotas);
  number("fault_gap", o.fault_gap);
  number("tick_drift", o.tick_drift);
  if (o.upgrade) number("old_version", number_of(o.old_version));
  for (const Flag& flag : kOptionFlags) {
    if (o.*flag.member) text += " " + std::string(flag.name);
  }
  return text;
}

}  // namespace capstan::sim
