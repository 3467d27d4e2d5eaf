#include "ap/engine/importer.h"

#include <algorithm>
#include <utility>

#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

// A merged timestamp advances the clocks of all members.
constexpr Micros kImportClockLeadMax = 60 * kSecond;

Refusal import_refusal(Reason reason, const std::string& cause) {
  return {reason, "refused: " + cause + " Not applied."};
}

Refusal import_interrupted() {
  return import_refusal(Reason::kRecovering,
                        "a restart, a pause or another import has interrupted this import. Run it "
                        "again.");
}

}  // namespace

Reply Importer::receive(const ImportRequest& request) {
  if (!request.bytes.empty()) {
    if (std::optional<Refusal> why = take(request)) return refused(*std::move(why));
  }
  VersionVector replicated = replica_.durable_vector();
  for (const auto& [id, peer] : replica_.peers().all()) replicated.meet(peer.claim.vector);
  ImportResult result{.conflicts = replica_.books().total()};
  put_vector(result.held, replica_.durable_vector());
  put_vector(result.replicated, replicated);
  return succeeded(std::move(result));
}

std::optional<Refusal> Importer::take(const ImportRequest& request) {
  const bool continues = request.number != 0;
  if (continues && (request.session.value != session_ || request.number != next_number_)) {
    return import_interrupted();
  }
  std::string chunk = continues ? chunk_ + request.bytes : request.bytes;
  if (chunk.size() > kFrameBytesMax) {
    return import_refusal(Reason::kTooLarge, "a chunk of the import exceeds 16 MiB.");
  }
  if (request.ends_chunk) {
    Result<SyncSlice> slice = unpack_slice(shared_bytes(std::exchange(chunk, {})));
    if (!slice) return import_refusal(Reason::kInvalid, "a chunk of the import is malformed.");
    if (std::optional<Refusal> why = check(*slice, request)) return why;
    switch (replica_.import(*std::move(slice))) {
      case SyncClient::Import::kBusy:
        return import_refusal(Reason::kOverloaded, "the node is merging another sync. Try again.");
      case SyncClient::Import::kInterrupted:
        return import_interrupted();
      case SyncClient::Import::kTaken:
        break;
    }
  }
  session_ = request.session.value;
  next_number_ = request.number + 1;
  chunk_.swap(chunk);
  return std::nullopt;
}

std::optional<Refusal> Importer::check(const SyncSlice& slice, const ImportRequest& request) const {
  Reader in(request.omitted);
  const VersionVector omitted = read_vector(in);
  if (!in.done() || slice.full || !slice.trimmed.empty() || slice.forgotten != Stamp()) {
    return import_refusal(Reason::kInvalid, "a chunk of the import is malformed.");
  }
  if (!replica_.vector().covers(omitted) && !mutants::import_skips_writes) {
    return import_refusal(Reason::kStale,
                          "this node lacks writes that the import builds on. Wait until the "
                          "cluster has converged.");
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
