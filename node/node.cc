#include "node/node.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "ap/engine.h"
#include "ap/members.h"
#include "ap/refill.h"
#include "ap/scrub.h"
#include "core/check.h"
#include "core/damaged_base.h"
#include "core/trace.h"
#include "cp/engine.h"
#include "net/codec_ap.h"
#include "net/codec_cp.h"
#include "node/base_guard.h"
#include "node/entropy.h"
#include "node/exit_codes.h"
#include "node/join.h"
#include "node/node_parts.h"
#include "node/recovered.h"
#include "node/version.h"

namespace capstan::node {
namespace {

// What the disk gave back cannot be trusted any more: better no node than a wrong one.
[[noreturn]] void stop_at_once(const Error& error) {
  BaseGuard::damaged(error);
  std::fprintf(stderr, "capstan serve: cannot read stored data: %s. Exiting with code 74.\n",
               error.context.c_str());
  _exit(kExitDisk);
}

// An error of a port, with the flag that chooses another.
Error port_error(Error error, bool client) {
  if (error.code == ErrorCode::kExists) {
    error.code = ErrorCode::kBusy;
    error.context +=
        client ? "; stop the process using it, or choose another port with --listen=HOST:PORT."
               : "; this is the peer port (client port + 1). Stop the process using it, or choose "
                 "another client port with --listen=HOST:PORT.";
  }
  return error;
}

}  // namespace

Node::Node(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Node::~Node() = default;

Result<std::unique_ptr<Node>> Node::start(net::Loop& loop, ServeConfig config) {
  auto parts = std::make_unique<Parts>(loop, std::move(config));
  if (Status ok = parts->open_data(); !ok) return std::unexpected(ok.error());
  parts->make_machine();
  if (Status ok = parts->check_list(); !ok) return std::unexpected(ok.error());
  if (Status ok = parts->open_record(); !ok) return std::unexpected(ok.error());
  if (Status ok = parts->open_ports(); !ok) return std::unexpected(ok.error());
  return std::unique_ptr<Node>(new Node(std::move(parts)));
}

Status Node::Parts::open_data() {
  DataDirOptions options;
  options.path = config.data_dir;
  options.want = {config.mode,      config.cluster, config.name,
                  config.list_text, config.self,    config.token_hash()};
  options.segment_bytes = config.wal_segment_bytes;
  options.entropy = entropy();
  options.refills = config.mode == Mode::kAp && (config.joins || config.members.size() > 1);
  if (config.mode == Mode::kAp && config.joins) {
    options.first_rows = [this](Base& base) { return copy_base(loop, config, base); };
  }
  // An old base may be damaged so that opening it ends in a crash.
  const Result<bool> known = has_identity(config.data_dir);
  const bool old = known && *known;
  if (options.refills && old) BaseGuard::arm(config.data_dir);
  Result<DataDir> opened = open_data_dir(options);
  if (!opened) return std::unexpected(opened.error());
  if (options.refills && !old) BaseGuard::arm(config.data_dir);
  data = std::move(*opened);
  names[data.identity.node] = config.name;
  // Of one that joined, its flags do not say who it is.
  const auto self = std::ranges::find(config.members, config.name, &ConfiguredMember::name);
  config.self = self->id = data.identity.member;

  if (Status filled = begin_refill(); !filled) return filled;

  net::DiskThreadOptions disk_options = disk_options_of(config, config.mode);
  disk_options.base_failed = BaseGuard::damaged;
  disk = std::make_unique<LoopDisk>(loop, data, std::move(disk_options));
  stores = std::make_unique<NodeStores>(loop, config, data.identity.cluster,
                                        [this](NodeId node) { names[node] = config.name; });
  return {};
}

// The others will fill the new base; here it gets what they may not have.
Status Node::Parts::begin_refill() {
  if (data.damaged.empty()) return {};
  trace(Level::kError, "base_damaged",
        "quarantined the corrupted LMDB backend; rebuilding this replica from its peers");
  const ap::WholeRecords each = [this](Space space, const Visitor& visit) {
    const Status read = read_damaged_base(data.damaged, space, visit);
    if (!read) trace(Level::kError, "base_lost", read.error().context);
  };
  const Status kept = data.base->commit(ap::refill_rows(each, data.log.records));
  return kept ? end_refill(data) : kept;
}

void Node::Parts::scrub() {
  if (scrubs_now.exchange(true)) return;  // it takes longer than the interval: let it end
  scrubbing = std::jthread([this](const std::stop_token& stop) {
    setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), 19);  // of this thread alone
    const Result<std::unique_ptr<BaseView>> copy = data.base->view();
    const Status whole =
        copy ? ap::check_copy(**copy, [&stop] { return stop.stop_requested(); }) : Status();
    if (!whole) stop_at_once(whole.error());
    scrubs_now = false;
  });
}

void Node::Parts::make_machine() {
  MachineConfig with;
  with.mode = config.mode;
  with.engine.cluster = data.identity.cluster;
  with.engine.self = config.self;
  with.engine.name = config.name;
  with.engine.node = data.identity.node;
  with.engine.incarnation = data.identity.incarnation;
  with.engine.heartbeat_interval = config.heartbeat_interval;
  with.engine.election_timeout = config.election_timeout;
  with.engine.auto_compaction = config.auto_compaction;
  with.engine.quota_bytes = config.quota_bytes;
  with.engine.token_ttl = config.token_ttl;
  if (config.mode == Mode::kAp) with.engine.checkpoint_table_bytes = kApCheckpointTableBytes;
  with.engine.seed = entropy();
  with.engine.base_failed = stop_at_once;
  with.engine.wants_turn = [this](Micros delay) {
    if (delay == 0) return loop.defer([] {});
    if (!wanted_turn.armed()) wanted_turn.start(delay, [] {});
  };
  for (const ConfiguredMember& member : config.members) {
    with.engine.members.push_back({member.id, member.name, node::to_text(normal(member.peer)),
                                   member.client_urls, member.witness});
    with.order.push_back(member.id);
  }
  with.engine.joins = config.joins;
  std::ranges::sort(with.engine.members, {}, &Member::id);

  started = net::Loop::clock();
  machine = std::make_unique<Machine>(std::move(with), *data.base, *disk, *this,
                                      recovered_from(data), stores.get());
}

Status Node::Parts::open_record() {
  if (!config.record) return {};
  IncidentLog::Options options{.path = config.data_dir + "/incident.jsonl",
                               .bytes_max = config.record_bytes,
                               .node = config.name,
                               .mode = config.mode,
                               .members = {}};
  for (const Member& member : machine->members()) options.members.push_back(member.name);
  Result<std::unique_ptr<IncidentLog>> opened = IncidentLog::open(std::move(options));
  if (!opened) return std::unexpected(opened.error());
  incidents = std::move(*opened);
  return {};
}

Status Node::Parts::open_ports() {
  // before the door: a turn of the machine ends before the door writes its answers
  loop.add_turn_user(*this);
  turning = true;
  ticks.every(kTick, [this] {
    machine->tick();
    watch_quorum();
    watch_leader();
    watch_space();
    if (const ap::Engine* available = machine->ap_engine()) {
      BaseGuard::pause(available->filling());
    }
  });
  if (config.mode == Mode::kAp && config.scrub_interval > 0) {
    scrubs.every(config.scrub_interval, [this] { scrub(); });
  }

  net::PeerOptions links;
  links.self = config.self;
  links.node = data.identity.node;
  links.cluster = data.identity.cluster;
  links.formed = formed();
  links.mode = config.mode;
  links.token_hash = config.token_hash();
  links.client_urls = config.advertise_client;
  links.tls = config.peer_tls;
  for (const HostPort& at : config.listen_peer) {
    links.listen.push_back({at.host, static_cast<std::uint16_t>(at.port)});
  }
  for (const ConfiguredMember& member : config.members) {
    const HostPort at = normal(member.peer);  // lists which mean the same are equal
    links.members.push_back(
        {member.id, member.name, at.host, static_cast<std::uint16_t>(at.port), member.witness});
  }
  links.heartbeat_interval = config.heartbeat_interval;
  links.election_timeout = config.election_timeout;
  Result<std::unique_ptr<net::PeerTransport>> transport =
      net::PeerTransport::open(loop, std::move(links), *this);
  if (!transport) return std::unexpected(port_error(transport.error(), false));
  peers = std::move(*transport);
  follow_members();

  net::DoorOptions front;
  front.mode = config.mode;
  front.tls = config.client_tls;
  front.users_by_certificate = config.users_by_certificate;
  for (const std::string& url : config.advertise_client) {
    if (const auto at = endpoint_of(url)) front.names.push_back(at->host);
  }
  for (const HostPort& at : config.listen_client) {
    front.listen.push_back({at.host, static_cast<std::uint16_t>(at.port)});
  }
  Result<std::unique_ptr<net::Door>> opened = net::Door::open(loop, *this, std::move(front));
  if (!opened) return std::unexpected(port_error(opened.error(), true));
  door = std::move(*opened);
  return {};
}

Node::Parts::~Parts() {
  ticks.cancel();
  scrubs.cancel();
  scrubbing = {};  // before the base goes
  if (turning) loop.remove_turn_user(*this);
  door.reset();
  peers.reset();
  machine.reset();
  disk.reset();  // what was queued is written, the log sealed
}

std::string Node::ready_line() const {
  const Parts& p = *parts_;
  std::string line = "capstan " + std::string(kVersion) + " " + p.config.name + " " +
                     std::string(to_text(p.config.mode)) + " ready: clients";
  const auto add = [&](const std::vector<HostPort>& asked, const std::vector<std::uint16_t>& got,
                       bool tls) {
    for (std::size_t i = 0; i < asked.size(); ++i) {
      line += (tls ? " https://" : " http://") + node::to_text({asked[i].host, got[i]}) + ",";
    }
  };
  add(p.config.listen_client, p.door->ports(), p.config.client_tls != nullptr);
  line += " peers";
  add(p.config.listen_peer, p.peers->listen_ports(), p.config.peer_tls != nullptr);
  line += " data " + p.config.data_dir;
  if (const cp::Engine* engine = p.machine->cp_engine(); engine && engine->is_witness()) {
    line += ", witness: votes, holds no data";
  }
  if (p.config.lab) line += ", fault injection enabled";
  return line;
}

void Node::follow(const ServeConfig& config) {
  Parts& p = *parts_;
  const net::DiskThreadOptions disk = disk_options_of(config, config.mode);
  p.disk->set_free_min(disk.free_bytes_min, disk.free_share_min);
  p.config.quota_bytes = config.quota_bytes;
  if (cp::Engine* engine = p.machine->cp_engine()) engine->set_quota(config.quota_bytes);
  if (p.config.client_tls && config.client_tls) p.config.client_tls->follow(*config.client_tls);
  if (p.config.peer_tls && config.peer_tls) p.config.peer_tls->follow(*config.peer_tls);
}

void Node::stop(std::function<void()> done) {
  Parts& p = *parts_;
  trace(Level::kInfo, "stopping", p.config.name + " is shutting down");
  // new requests are refused from here on; those in flight get their answers
  auto left = std::make_shared<int>(2);
  auto one = [left, done = std::move(done)] {
    if (--*left == 0) done();
  };
  p.machine->stop(one);
  p.door->close(kSecond, one);
}

// ---- Turns --------------------------------------------------------------------------------------

void Node::Parts::begin_turn(Now now) {
  turn_over = false;
  machine->begin_turn(now);
}

void Node::Parts::end_turn() {
  // what became durable while this turn read its sockets need not wait for the next
  if (disk->ready()) disk->deliver();
  machine->end_turn();
  follow_members();
  turn_over = true;
}

// ---- Peers --------------------------------------------------------------------------------------

void Node::Parts::send(MemberId to, PeerMessage message) {
  if (!peers) return;
  if (const auto* cp = std::get_if<cp::Message>(&message)) {
    peers->send(to, net::FrameKind::kCp, net::encode(*cp));
  } else {
    peers->send(to, net::FrameKind::kAp, net::encode(std::get<ap::Message>(message)));
  }
}

void Node::Parts::on_frame(MemberId from, net::FrameKind kind, ByteView payload) {
  const auto take = [&](auto decoded) {
    if (decoded) return machine->receive(from, std::move(*decoded));
    if (bad_messages++ % 1000 == 0) {
      trace(Level::kWarn, "bad_message", "cannot decode a peer message",
            {{"why", decoded.error().context}});
    }
  };
  if (kind == net::FrameKind::kCp) {
    take(net::decode_cp(payload));
  } else {
    take(net::decode_ap(payload));
  }
}

void Node::Parts::on_connected(MemberId peer, NodeId node) {
  net::PeerState said = peers->state(peer);
  names[node] = said.name;
  // what it says of itself is better than what --join made us guess
  machine->describes_itself(peer, std::move(said.name), std::move(said.client_urls));
  if (incidents) incidents->hears(names[node], true, loop.now().wall);
  machine->peer_connected(peer);
}

void Node::Parts::on_disconnected(MemberId peer, const std::string& why) {
  (void)why;  // the transport has said it
  if (incidents) {
    const net::PeerState lost = peers->state(peer);
    const Micros silent = lost.last_heard < 0 ? 0 : loop.now().monotonic - lost.last_heard;
    incidents->hears(lost.name, false, loop.now().wall - silent);
  }
  machine->peer_disconnected(peer);
}

std::unique_ptr<BackupStream> Node::Parts::on_copy_asked() {
  ap::Engine* available = machine->ap_engine();
  return available != nullptr ? available->copy() : nullptr;
}

// ---- Members ------------------------------------------------------------------------------------

// The cluster exists, and keeps the list of its members itself.
bool Node::Parts::formed() const {
  if (const ap::Engine* available = machine->ap_engine()) return available->members().grown();
  return config.joins || machine->cp_engine()->raft().standing() != cp::Standing::kFresh;
}

// A list that is neither that of the first start nor the present one belongs to another cluster. As
// long as nothing else says who the members are, it must be that of the first start.
Status Node::Parts::check_list() const {
  if (config.joins || config.cluster == data.identity.cluster) return {};
  std::vector<std::string> given, known;
  std::string text;
  for (const ConfiguredMember& member : config.members) given.push_back(member.name);
  for (const Member& member : machine->members()) {
    known.push_back(member.name);
    text += (text.empty() ? "" : ", ") + member.name;
  }
  std::ranges::sort(given);
  std::ranges::sort(known);
  const cp::Engine* consistent = machine->cp_engine();
  const bool keeps_list = consistent != nullptr ? bool(consistent->checkpointed())
                                                : machine->ap_engine()->members().kept();
  if (given == known && keeps_list) return {};
  return fail(ErrorCode::kMismatch,
              "the data directory " + config.data_dir +
                  " belongs to another cluster: its token or member list differs from the one "
                  "given (" +
                  config.list_text + "); its members are " + text +
                  ". Start it with that configuration, or give this node another --data-dir");
}

// Links follow the members as the engine has them.
void Node::Parts::follow_members() {
  if (!peers) return;
  if (!links_formed && formed()) {
    links_formed = true;
    peers->set_formed();
  }
  const cp::Engine* consistent = machine->cp_engine();
  const ap::Engine* available = machine->ap_engine();
  const std::uint64_t version =
      consistent != nullptr ? consistent->members_version() : available->members().version();
  if (version == members_version) return;
  members_version = version;
  std::vector<net::PeerAddress> list;
  for (const Member& member :
       consistent != nullptr ? consistent->linked() : available->members().linked()) {
    const std::optional<HostPort> at = address_of(member.peer);
    if (!at) continue;
    list.push_back(
        {member.id, member.name, at->host, static_cast<std::uint16_t>(at->port), member.witness});
  }
  // Of a removed member of AP the links stay possible: it is the members who tell it.
  peers->set_members(
      list, consistent != nullptr ? consistent->raft().config().removed : std::vector<MemberId>{});
}

std::optional<Member> Node::Parts::member(std::string_view name) const {
  for (Member& each : machine->members()) {
    if (each.name == name) return std::move(each);
  }
  return std::nullopt;
}
std::optional<Member> Node::Parts::member(MemberId id) const {
  for (Member& each : machine->members()) {
    if (each.id == id) return std::move(each);
  }
  return std::nullopt;
}

}  // namespace capstan::node
