#include "tests/sim/options.h"

#include <initializer_list>

namespace capstan::sim {

namespace {

const std::map<std::string, bool Options::*> kOptionFlags = {
    {"alarms", &Options::alarms},
    {"auth", &Options::auth},
    {"backup", &Options::backup},
    {"backups", &Options::backups},
    {"bridge", &Options::bridge},
    {"bursts", &Options::bursts},
    {"clock", &Options::clock},
    {"codec", &Options::codec},
    {"crash", &Options::crash},
    {"crash_all", &Options::crash_all},
    {"cut", &Options::cut},
    {"damage", &Options::damage},
    {"duplicate", &Options::duplicate},
    {"dying", &Options::dying},
    {"fence_crash", &Options::fence_crash},
    {"flap", &Options::flap},
    {"hole", &Options::hole},
    {"isolate", &Options::isolate},
    {"keyspaces", &Options::keyspaces},
    {"late", &Options::late},
    {"levels", &Options::levels},
    {"members", &Options::members},
    {"moves", &Options::moves},
    {"no_space", &Options::no_space},
    {"one_way", &Options::one_way},
    {"ordered", &Options::ordered},
    {"orphaned_ttls", &Options::orphaned_ttls},
    {"pause", &Options::pause},
    {"replace", &Options::replace},
    {"restart", &Options::restart},
    {"restored", &Options::restored},
    {"rot", &Options::rot},
    {"scripts", &Options::scripts},
    {"salvage_crash", &Options::salvage_crash},
    {"cold_rows", &Options::cold_rows},
    {"held_retries", &Options::held_retries},
    {"slow_process", &Options::slow_process},
    {"stall", &Options::stall},
    {"sync_error", &Options::sync_error},
    {"sync_no_space", &Options::sync_no_space},
    {"upgrade", &Options::upgrade},
    {"vote_crash", &Options::vote_crash},
    {"win_cut", &Options::win_cut},
    {"wipe", &Options::wipe},
    {"witness", &Options::witness},
};

template <class T>
T one_of(Rng& rng, std::initializer_list<T> values) {
  return values.begin()[rng.below(values.size())];
}

void draw_network(Options& o, Rng& rng) {
  o.delay_min = one_of<Micros>(rng, {20, 100, 500});
  o.delay_max = o.delay_min + one_of<Micros>(rng, {50, 1'000, 5'000, 20'000});
  o.slow = one_of(rng, {0.0, 0.0, 0.01, 0.1});
  o.slow_max = one_of<Micros>(rng, {50, 300, 1'000}) * kMillisecond;
  // Over TCP nothing is lost or doubled inside a connection; the machines must bear it all the
  // same.
  o.ordered = rng.chance(0.4);
  if (!o.ordered) {
    o.loss = one_of(rng, {0.0, 0.01, 0.05, 0.2});
    o.duplicates = one_of(rng, {0.0, 0.02, 0.2});
    o.replays = one_of(rng, {0.0, 0.01, 0.1});
  }
  o.codec = rng.chance(0.3);
  o.late = rng.chance(0.5);
}

void draw_faults(Options& o, Rng& rng) {
  o.fault_gap = one_of<Micros>(rng, {150, 400, 900, 2'000}) * kMillisecond;
  for (bool* fault : {&o.crash, &o.crash_all, &o.cut, &o.one_way, &o.isolate, &o.bridge, &o.flap,
                      &o.pause, &o.slow_process, &o.clock, &o.stall, &o.dying, &o.restart,
                      &o.sync_error, &o.no_space, &o.bursts}) {
    *fault = rng.chance(0.45);
  }
  o.crash_all = o.crash_all && rng.chance(0.5);
  o.wipe = rng.chance(0.25);
  o.backup = rng.chance(0.25);
  o.rot = rng.chance(o.mode == Mode::kCp ? 0.25 : 0.1);
  o.tick_drift = one_of(rng, {0.0, 0.0, 0.1});
  o.damage = o.mode == Mode::kAp && rng.chance(0.3);
}

}  // namespace

bool is_flag(const std::string& name) { return kOptionFlags.contains(name); }

Options draw_options(Mode mode, Rng& rng, const Overrides& overrides) {
  Options o;
  o.mode = mode;
  const bool cp = mode == Mode::kCp;
  o.nodes = one_of(rng, {3, 3, 3, 3, 4, 5});
  o.clients = static_cast<int>(rng.between(2, 6));
  o.keys = one_of(rng, {1, 3, 6, 20});
  o.chaos = cp ? rng.between(3, 10) * kSecond : rng.between(8, 30) * 100 * kMillisecond;
  o.think_max = one_of<Micros>(rng, {5, 30, 120}) * kMillisecond;
  o.client_timeout = one_of<Micros>(rng, {300, 2'000}) * kMillisecond;
  o.reads = cp ? one_of(rng, {0.2, 0.4, 0.6}) : 0.1;
  o.deletes = one_of(rng, {0.0, 0.1, 0.3});
  if (!cp) o.additions = one_of(rng, {0.0, 0.05, 0.2});
  o.txns = one_of(rng, {0.0, 0.1, 0.3});
  o.ranges = cp ? one_of(rng, {0.0, 0.1, 0.2}) : 0.0;
  o.retries = one_of(rng, {0.0, 0.5, 1.0});
  o.request_ids = cp ? one_of(rng, {0.0, 0.5, 1.0}) : 0.0;
  draw_network(o, rng);
  o.turn_max = one_of<std::size_t>(rng, {0, 0, 1, 8});
  o.sync_min = one_of<Micros>(rng, {20, 100});
  o.sync_max = o.sync_min + one_of<Micros>(rng, {50, 1'000, 10'000, 50'000});
  o.segment_bytes = one_of<std::size_t>(rng, {16, 32, 128}) * 1024;
  // The server uses 4096. Releases 0.1.0 and 0.2.0 wrote their logs with 512.
  o.sector_bytes = o.segment_bytes == 32 * 1024 ? 4096 : 512;
  o.checkpoint_max = one_of<Micros>(rng, {2, 50, 500}) * kMillisecond;
  o.checkpoint_bytes = one_of<std::size_t>(rng, {512, 4'096, 1 << 20});
  o.checkpoint_interval = one_of<Micros>(rng, {200, 1'000, 30'000}) * kMillisecond;
  draw_faults(o, rng);
  if (o.damage) o.additions = 0.3;  // what is brought back twice, or not, shows in their sum
  if (!cp && o.fault_gap > 900 * kMillisecond) o.fault_gap = 100 * kMillisecond;
  // So small that a full join's list is read in pieces, which else takes a large store.
  o.sync_list_keys = one_of<std::size_t>(rng, {1, 3, kSyncListKeys});
  o.sync_slice_bytes = one_of<std::size_t>(rng, {1, 100, kSyncSliceBytes});
  o.watchers = static_cast<int>(rng.between(0, cp ? 4 : 2));
  o.watches.message_bytes = one_of<std::size_t>(rng, {1, 300, o.watches.message_bytes});
  o.watches.scan_changes = one_of<std::size_t>(rng, {1, 10, o.watches.scan_changes});
  o.watches.hits = one_of<std::size_t>(rng, {1, 3, o.watches.hits});
  o.watch_pause_max = one_of<Micros>(rng, {1, 50, 1'000}) * kMillisecond;
  if (!cp) o.watches.recent_bytes = one_of<std::size_t>(rng, {1, 3'000, o.watches.recent_bytes});
  if (cp) {
    o.compactions = one_of(rng, {0.0, 0.02, 0.1});
    o.sweep_changes = one_of<std::size_t>(rng, {5, 50, kSweepChanges});
    switch (rng.below(4)) {
      case 0:
        o.auto_compaction.keep_for = one_of<Micros>(rng, {500, 3'000}) * kMillisecond;
        break;
      case 1:
        o.auto_compaction.keep_revisions = one_of<std::uint64_t>(rng, {1, 20});
        o.auto_compaction.revision_interval = 500 * kMillisecond;
    }
    o.compare_interval = one_of<Micros>(rng, {100, 1'000, 10'000}) * kMillisecond;
    o.lease_holders = one_of(rng, {0, 0, 1, 3});
    o.moves = rng.chance(0.3);
    o.alarms = rng.chance(0.2);
    o.backups = rng.chance(0.3);
    o.auth = rng.chance(0.25);
    if (rng.chance(0.5)) o.range_slice_keys = 1 + rng.below(4);
    o.hole = rng.chance(0.25);
    o.witness = rng.chance(0.2);
    o.vote_crash = rng.chance(0.2);
    o.win_cut = rng.chance(0.2);
    o.quotas = one_of(rng, {0, 0, 0, 0, 0, 0, 0, 1, 1, o.nodes});
    o.past_segments = one_of<std::size_t>(rng, {0, 1, kWalPastSegments});
    o.log_window_bytes = one_of<std::size_t>(rng, {5'000, 20'000, kLogWindowBytes});
    o.log_read_bytes = one_of<std::size_t>(rng, {20'000, 100'000, o.log_read_bytes});
    // Each read waits for a checkpoint: so slow, and by so little, nobody catches up in time; nor
    // does anybody where what is written meanwhile has to be read once more.
    if (o.checkpoint_max > 100 * kMillisecond) {
      o.log_read_bytes = std::max<std::size_t>(o.log_read_bytes, 100'000);
      o.log_window_bytes = std::max<std::size_t>(o.log_window_bytes, 50'000);
    }
  }
  if (!cp) {
    // A few members do what else only large groups do.
    if (rng.chance(0.3)) o.watch_all_max = 2;
    if (rng.chance(0.3)) o.push_all_max = 2;
  }
  o.members = rng.chance(0.25);
  o.keyspaces = rng.chance(cp ? 0.3 : o.members ? 0.4 : 0.1);
  o.fence_crash = rng.chance(0.6);
  o.upgrade = rng.chance(0.15);
  o.replace = rng.chance(0.15);
  o.restored = rng.chance(0.15);
  o.duplicate = rng.chance(0.15);
  for (const auto& [name, value] : overrides) o.*kOptionFlags.at(name) = value;
  if (o.levels && !overrides.contains("keyspaces")) o.keyspaces = rng.chance(cp ? 0.8 : 0.4);
  if (o.scripts && !cp) o.keyspaces = true;  // the permission to write is a keyspace setting
  if (o.levels || o.salvage_crash || o.scripts) o.chaos = rng.between(2, 6) * kSecond;
  if (o.members) o.spares = cp ? 2 : one_of(rng, {1, 2});
  if (o.keyspaces) o.sweep_changes = std::max<std::size_t>(o.sweep_changes, 50);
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
  number("sync_slice_bytes", o.sync_slice_bytes);
  number("watch_all_max", o.watch_all_max);
  number("push_all_max", o.push_all_max);
  number("sweep_changes", o.sweep_changes);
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
  for (const auto& [name, flag] : kOptionFlags) {
    if (o.*flag) text += " " + name;
  }
  return text;
}

}  // namespace capstan::sim
