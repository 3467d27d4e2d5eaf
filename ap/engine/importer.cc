#include "ap/engine/importer.h"

#include <algorithm>
#include <utility>

#include "ap/engine/stranded_writes.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/row_view.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

// A merged timestamp advances the clocks of all members.
constexpr Micros kImportClockLeadMax = 60 * kSecond;

}  // namespace

Reply Importer::receive(const ImportRequest& request) {
  if (!request.bytes.empty()) {
    const auto take = [&](std::string chunk) {
      return request.conflicts ? take_conflicts(chunk) : take_slice(std::move(chunk), request);
    };
    if (std::optional<Refusal> why = chunks_.add(request, take)) return refused(*std::move(why));
  }
  VersionVector replicated = replica_.durable_vector();
  for (const auto& [id, peer] : replica_.peers().all()) replicated.meet(peer.claim.vector);
  ImportResult result{.conflicts = replica_.books().log().total()};
  result.stores_keys = replica_.stores_keys();
  result.pending = !replica_.conflicts().is_durable();
  put_vector(result.held, replica_.durable_vector());
  put_vector(result.replicated, replicated);
  return succeeded(std::move(result));
}

std::optional<Refusal> Importer::take_conflicts(const std::string& chunk) {
  if (replica_.cluster_version() < ClusterVersion::k4) return import_needs_upgrade();
  std::optional<std::vector<Loss>> losses = unpack_losses(chunk);
  if (!losses) return import_malformed();
  std::vector<Loss> lost;
  for (Loss& loss : *losses) {
    if (loss.winner.tag.dot && loss.loser.tag.dot.actor.incarnation == 0 &&
        loss.winner.value == kRenewedAmount) {
      const Cell cell = without_marks(RowView(replica_.key_store().table())
                                          .table()
                                          .get(Space::kCell, loss.key)
                                          .transform(decode_cell)
                                          .value_or(Cell()));
      const Dot write = std::exchange(loss.winner.tag.dot, {});
      if (!has_restarted(cell, write) || mutants::renewed_amount_unlisted) continue;
    }
    lost.push_back(std::move(loss));
  }
  replica_.conflicts().adopt(std::move(lost));
  return std::nullopt;
}

std::optional<Refusal> Importer::take_slice(std::string chunk, const ImportRequest& request) {
  Result<SyncSlice> slice = unpack_slice(shared_bytes(std::move(chunk)));
  if (!slice) return import_malformed();
  if (std::optional<Refusal> why = check(*slice, request)) return why;
  const SyncClient::Import result = replica_.import(*std::move(slice));
  if (result == SyncClient::Import::kTaken) return std::nullopt;
  if (result == SyncClient::Import::kInterrupted) return import_interrupted();
  return import_refusal(Reason::kOverloaded, "the node is merging another sync. Try again.");
}

std::optional<Refusal> Importer::check(const SyncSlice& slice, const ImportRequest& request) const {
  Reader in(request.omitted);
  const VersionVector omitted = read_vector(in);
  if (!in.done() || slice.full || !slice.trimmed.empty() || slice.forgotten != Stamp()) {
    return import_malformed();
  }
  if (!replica_.vector().covers(omitted) && !mutants::import_skips_writes) {
    return import_refusal(Reason::kStale,
                          "this node lacks writes that the import builds on. Wait until the "
                          "cluster has converged.");
  }
  for (const CellState& cell : slice.cells) {
    if (cell.state && (!cell.state->is_whole || is_about_users(cell.key)))
      return import_malformed();
    if (replica_.key_store().holds(cell.key) == (cell.state != nullptr)) continue;
    return import_refusal(Reason::kStale,
                          cell.state ? "the directory has cluster version 5. Upgrade this cluster."
                                     : "this node has cluster version 5. Repeat the import with "
                                       "the same release as the node.");
  }
  // Such a member can still correct the timestamps of its writes.
  const auto is_of_member = [this](const VersionVector::Entry& entry) {
    return !replica_.vector().covers({entry.first, entry.second}) &&
           (entry.first == replica_.actor() || replica_.peers().member_of(entry.first));
  };
  if (std::ranges::any_of(slice.vector.entries(), is_of_member) && !mutants::member_imported) {
    return import_refusal(Reason::kStale,
                          "the directory holds writes that a current member has yet to replicate. "
                          "Start that member, or remove or replace it first.");
  }
  const Micros now = std::max(replica_.wall(), replica_.trusted_stamp().wall());
  Micros lead = 0;
  for (const CellState& cell : slice.cells) lead = std::max(lead, cell.stamp.wall() - now);
  if (lead > kImportClockLeadMax && !mutants::future_write_imported) {
    return import_refusal(Reason::kInvalid,
                          "the directory holds a write that is dated " +
                              std::to_string(lead / kSecond) +
                              " s in the future, so the clock of its node was wrong.");
  }
  return std::nullopt;
}

}  // namespace capstan::ap
