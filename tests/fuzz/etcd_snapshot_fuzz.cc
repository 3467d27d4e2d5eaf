// Edits an etcd database and imports it without its SHA-256. A database that passes the
// verification must import, and the state machine must be able to read and compact the result.
#include <cstddef>
#include <cstdint>
#include <string>

#include "core/storage/memory_base.h"
#include "core/util/check.h"
#include "cp/state/state_machine.h"
#include "node/server/etcd_import.h"
#include "tests/fuzz/reached.h"
#include "tests/node/server/etcd_sample.h"

namespace {

using namespace capstan;

void use_imported_state(MemoryBase& base) {
  Table table(base);
  cp::StateMachine machine(table);
  const cp::Mvcc& keys = machine.mvcc();
  const KeyRange all{std::string(1, '\0'), std::string(1, '\0')};
  CAPSTAN_ASSERT(keys.range({.range = all}).kvs.size() == machine.facts().keys);
  keys.changes(machine.facts().compacted, machine.revision(),
               [&](cp::Place place, const cp::ChangeView& change) {
                 keys.range({.range = all, .revision = static_cast<std::int64_t>(place.revision)});
                 keys.before(place, change);
                 return true;
               });
  if (machine.facts().compacted <= keys.sweep_state().swept) return;
  machine.begin_sweep(machine.facts().compacted);
  const auto slice = cp::Mvcc::sweep_slice(**base.view(), keys.sweep_state(), {});
  CAPSTAN_ASSERT(slice && base.commit(slice->changes));
}

bool import_database(const std::string& file) {
  const auto snapshot = node::EtcdSnapshot::verify("db", test::bolt_source(file), true);
  if (!snapshot) return false;
  MemoryBase base;
  CAPSTAN_ASSERT(snapshot->import_into(base).has_value());
  use_imported_state(base);
  use_imported_state(base);  // after the compaction
  return true;
}

test::Reached databases("databases");

}  // namespace

// The input is a flag byte, then edits of three bytes: page, offset and value. Most of the
// structure lies in the first 512 bytes of a page. A corpus may also hold whole files.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer defines this name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const std::string sample = test::sample_etcd_database();
  const ByteView input(reinterpret_cast<const char*>(data), size);
  if (size > 2 * test::kBoltPage) {
    import_database(std::string(input));
    return 0;
  }
  std::string file = sample;
  Reader in(input);
  const std::uint8_t flags = in.u8();
  while (in.left() >= 3) {
    const std::size_t page = in.u8();
    const std::size_t offset = page % 2 * 256 + in.u8();
    file[page / 2 * test::kBoltPage % file.size() + offset] = static_cast<char>(in.u8());
  }
  if (flags % 2 == 0) test::seal_bolt_meta_pages(file);
  if (flags >= 240) file.resize(std::size_t{flags} % 16 * 2048);
  databases.saw(import_database(file));
  return 0;
}
