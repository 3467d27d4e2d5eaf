// The data directory on a real file system.
#include "node/startup/data_dir.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include "ap/replica/log_record.h"
#include "core/storage/damaged_base.h"
#include "tests/support/temp_dir.h"

namespace capstan::node::data_dir_test {
namespace {

DataDirOptions options(const std::string& path) {
  return {.path = path,
          .want = {.mode = Mode::kCp, .cluster = {4}, .name = "n1", .cluster_text = ""},
          .segment_bytes = 64 * 1024,
          .map_bytes = 1 << 26};
}

ErrorCode refusal(const DataDirOptions& wanted) {
  const Result<DataDir> opened = open_data_dir(wanted);
  REQUIRE(!opened.has_value());
  return opened.error().code;
}

std::set<std::string> everything_in(const std::string& path) {
  std::set<std::string> names;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(path)) {
    names.insert(entry.path().string());
  }
  return names;
}

TEST_CASE(
    "data directory: made once, then found again with its log, node id and a new incarnation") {
  const capstan::test::TempDir temp;
  const std::string path = temp / "a/b/data";
  NodeId node;
  {
    Result<DataDir> first = open_data_dir(options(path));
    REQUIRE_MESSAGE(first.has_value(), (first ? "" : first.error().context));
    CHECK(first->fresh);
    CHECK(first->identity.incarnation == 1);
    node = first->identity.node;
    CHECK(node.value != 0);
    const Record record{RecordType::kEntry, "promised", nullptr};
    REQUIRE(first->log.wal->append(std::span(&record, 1)).has_value());
    REQUIRE(first->log.wal->sync().has_value());
    REQUIRE(first->base->commit({{Space::kMeta, "k", "v"}}).has_value());
  }
  const Result<DataDir> second = open_data_dir(options(path));
  REQUIRE_MESSAGE(second.has_value(), (second ? "" : second.error().context));
  CHECK(!second->fresh);
  CHECK(second->identity.node == node);
  CHECK(second->identity.incarnation == 2);
  REQUIRE(second->log.records.size() == 1);
  CHECK(second->log.records[0].head == "promised");
  CHECK(*second->base->get(Space::kMeta, "k") == "v");
}

TEST_CASE("data directory: a second process is told that it is in use") {
  const capstan::test::TempDir temp;
  const Result<DataDir> first = open_data_dir(options(temp.path()));
  REQUIRE(first.has_value());
  CHECK(refusal(options(temp.path())) == ErrorCode::kBusy);
}

TEST_CASE("data directory: of another mode, name or cluster is refused and left as it was") {
  const capstan::test::TempDir temp;
  REQUIRE(open_data_dir(options(temp.path())).has_value());
  const std::set<std::string> before = everything_in(temp.path());
  DataDirOptions wanted = options(temp.path());
  wanted.want.mode = Mode::kAp;
  CHECK(refusal(wanted) == ErrorCode::kMismatch);
  wanted = options(temp.path());
  wanted.want.name = "n2";
  CHECK(refusal(wanted) == ErrorCode::kMismatch);
  wanted = options(temp.path());
  wanted.want.cluster = {99};
  CHECK(refusal(wanted) == ErrorCode::kMismatch);
  CHECK(everything_in(temp.path()) == before);
  CHECK(open_data_dir(options(temp.path()))->identity.incarnation == 2);
}

TEST_CASE(
    "data directory: an identity without its log, or a log without its identity, is refused") {
  for (const char* lost : {"wal", "identity"}) {
    const capstan::test::TempDir temp;
    REQUIRE(open_data_dir(options(temp.path())).has_value());
    std::filesystem::remove_all(temp / lost);
    const Result<DataDir> opened = open_data_dir(options(temp.path()));
    REQUIRE(!opened.has_value());
    CHECK(opened.error().code == ErrorCode::kMismatch);
    CHECK(opened.error().context.find(temp.path()) != std::string::npos);
  }
}

TEST_CASE(
    "data directory: a first start that was cut short does not stand in the way of the next") {
  const capstan::test::TempDir temp;
  REQUIRE(open_data_dir(options(temp.path())).has_value());
  std::filesystem::remove(temp / "identity");  // as if killed just before it was written
  std::ofstream(temp / "creating").put('x');
  const Result<DataDir> opened = open_data_dir(options(temp.path()));
  REQUIRE_MESSAGE(opened.has_value(), (opened ? "" : opened.error().context));
  CHECK(opened->fresh);
  CHECK(opened->log.records.empty());
  CHECK(!std::filesystem::exists(temp / "creating"));
}

TEST_CASE("data directory: a first start refuses other data and accepts unrelated files") {
  const auto accepts = [](const char* name) {
    const capstan::test::TempDir temp;
    std::filesystem::create_directories(std::filesystem::path(temp / name).parent_path());
    std::ofstream(temp / name).put('x');
    const std::set<std::string> before = everything_in(temp.path());
    const bool opened = open_data_dir(options(temp.path())).has_value();
    CHECK(std::filesystem::file_size(temp / name) == 1);
    if (!opened) CHECK(everything_in(temp.path()) == before);
    return opened;
  };
  for (const char* name : {"wal/00000001", "wal/spare-1", "member/snap/db", "dump.rdb", "base.lmdb",
                           "base.damaged", "keyspaces/1/x"}) {
    CHECK_MESSAGE(!accepts(name), std::string(name));
  }
  for (const char* name : {"lost+found/x", "wal/lost+found/x", "server.toml", "tls/ca.pem"}) {
    CHECK_MESSAGE(accepts(name), std::string(name));
  }
}

TEST_CASE("data directory: a lost file is refused without peers and impairs a Raft member") {
  for (const char* lost : {"base.lmdb", "wal", "wal/0000000000000001.wal"}) {
    const capstan::test::TempDir temp;
    DataDirOptions with = options(temp.path());
    REQUIRE(open_data_dir(with));
    std::filesystem::remove_all(temp / lost);
    for (int start = 0; start < 2; ++start) CHECK(!open_data_dir(with));
    with.refills = true;
    for (int start = 0; start < 2; ++start) {
      Result<DataDir> data = open_data_dir(with);
      REQUIRE(data);
      CHECK(data->log.impaired);
    }
  }
}

TEST_CASE("data directory: a deleted AP store reopens with an impaired WAL") {
  const capstan::test::TempDir temp;
  DataDirOptions with = options(temp / "store");
  with.want.mode = Mode::kAp;
  with.receipt = temp / "receipt";
  with.refills = true;
  const auto is_impaired = [&] {
    const Result<DataDir> opened = open_data_dir(with);
    REQUIRE(opened.has_value());
    return opened->log.impaired.has_value();
  };
  CHECK_FALSE(is_impaired());
  CHECK_FALSE(is_impaired());
  std::filesystem::remove_all(with.path);
  CHECK(is_impaired());
  CHECK(is_impaired());  // a restart does not clear it
}

TEST_CASE("data directory: a receipt reveals the loss of a whole store") {
  const capstan::test::TempDir temp;
  DataDirOptions with = options(temp / "store");
  with.receipt = temp / "receipt";
  REQUIRE(open_data_dir(with));
  std::filesystem::remove_all(with.path);
  CHECK(refusal(with) == ErrorCode::kCorrupt);
  with.refills = true;
  CHECK(open_data_dir(with));
}

TEST_CASE("posix file: uncached reads give what was written, at any offset and up to the end") {
  const capstan::test::TempDir temp;
  const auto directory = *open_directory(temp.path(), false);
  const auto file = *directory->create("f");
  std::string bytes;
  for (int i = 0; i < 30'000; ++i) bytes += static_cast<char>(i * 7 / 3);
  const ByteView parts[] = {ByteView(bytes).substr(0, 1), "", ByteView(bytes).substr(1)};
  REQUIRE(file->write(0, parts).has_value());
  CHECK(*file->size() == bytes.size());
  for (const std::size_t offset : {0u, 1u, 4095u, 4096u, 29'999u, 30'000u, 90'000u}) {
    for (const std::size_t size : {1u, 512u, 4096u, 100'000u}) {
      const std::string want = offset < bytes.size() ? bytes.substr(offset, size) : "";
      CHECK((*file->read(offset, size) == want));
      CHECK((*file->read_uncached(offset, size) == want));
    }
  }
  CHECK(directory->create("f").error().code == ErrorCode::kExists);
  CHECK(directory->open("g").error().code == ErrorCode::kNotFound);
  REQUIRE(directory->rename("f", "g").has_value());
  CHECK(*directory->list() == std::vector<std::string>{"g"});
  CHECK(directory->space()->free_bytes > 0);
}

TEST_CASE("data directory: a damaged base is set aside until what it still holds is safe") {
  const capstan::test::TempDir temp;
  DataDirOptions with = options(temp / "data");
  const auto in_base = [](const DataDir& data) {
    const auto found = data.base->get(Space::kMeta, "k");
    REQUIRE(found);
    return found->value_or("");
  };
  {
    Result<DataDir> first = open_data_dir(with);
    REQUIRE(first);
    REQUIRE(first->base->commit({{Space::kMeta, "k", "old"}}));
    std::ofstream(temp / "data/damaged") << "a test says so";
  }
  {
    const Result<DataDir> alone = open_data_dir(with);  // nobody else has the data
    REQUIRE(alone);
    CHECK(!std::filesystem::exists(temp / "data/base.quarantined"));
    CHECK(in_base(*alone) == "old");
  }
  with.refills = true;
  {
    const Result<DataDir> refilled = open_data_dir(with);
    REQUIRE(refilled);
    CHECK(in_base(*refilled).empty());
    std::string kept;
    CHECK(read_damaged_base(temp / "data/base.quarantined", Space::kMeta,
                            [&](ByteView, ByteView value) {
                              kept += value;
                              return true;
                            }));
    CHECK(kept == "old");
    REQUIRE(refilled->base->commit({{Space::kMeta, "k", "new"}}));
  }
  const Result<DataDir> after = open_data_dir(with);
  REQUIRE(after);
  CHECK(in_base(*after) == "new");
  CHECK(!std::filesystem::exists(temp / "data/base.damaged"));
}

TEST_CASE("data directory: a base that does not open is set aside where others have the data") {
  const capstan::test::TempDir temp;
  DataDirOptions with = options(temp / "data");
  REQUIRE(open_data_dir(with));
  std::ofstream(temp / "data/base.lmdb", std::ios::binary) << std::string(64 * 1024, 'x');
  CHECK(refusal(with) == ErrorCode::kCorrupt);
  with.refills = true;
  const Result<DataDir> refilled = open_data_dir(with);
  REQUIRE(refilled);
  CHECK(std::filesystem::exists(temp / "data/base.quarantined"));
}

TEST_CASE("data directory: an old backend beside a current WAL is detected") {
  const capstan::test::TempDir temp;
  DataDirOptions wanted = options(temp / "data");
  wanted.want.mode = Mode::kAp;
  const std::string backend = temp / "data/base.lmdb", copy = temp / "copy";
  const auto checkpoint = [&](bool releases) {
    Result<DataDir> data = open_data_dir(wanted);
    REQUIRE(data.has_value());
    Wal& log = *data->log.wal;
    const Record record{RecordType::kMark, ap::mark_of_group({}), nullptr};
    const std::vector records(40'000 / Wal::record_bytes(record), record);
    for (int i = 0; i < 3; ++i) REQUIRE((log.append(records) && log.sync()));
    REQUIRE(data->base->commit({{Space::kMeta, "k", std::to_string(log.position())}}));
    if (releases) REQUIRE(log.release(log.position(), data->base->last_commit()));
  };
  const auto put_back = [&] {
    std::filesystem::copy_file(copy, backend, std::filesystem::copy_options::overwrite_existing);
  };
  checkpoint(true);
  std::filesystem::copy_file(backend, copy);
  checkpoint(false);
  put_back();  // the WAL still has all that the copy lacks
  checkpoint(true);
  REQUIRE(open_data_dir(wanted).has_value());
  put_back();

  for (int attempt = 0; attempt < 5; ++attempt) {
    const Result<DataDir> alone = open_data_dir(wanted);
    REQUIRE_FALSE(alone.has_value());
    CHECK(alone.error().context.contains("base.lmdb is older than the WAL"));
  }
  SUBCASE("peers rebuild it") {
    wanted.refills = true;
    {
      Result<DataDir> data = open_data_dir(wanted);
      REQUIRE(data.has_value());
      REQUIRE(std::filesystem::remove(temp / "data/base.quarantined"));
    }
    const Result<DataDir> again = open_data_dir(wanted);
    REQUIRE(again.has_value());
    CHECK(!std::filesystem::exists(temp / "data/base.quarantined"));
  }
  SUBCASE("the remainder can be recovered") {
    wanted.salvages = true;
    CHECK(open_data_dir(wanted).has_value());
  }
  SUBCASE("release 0.2.0 wrote the manifest") {
    std::filesystem::resize_file(temp / "data/wal/0.past", 48);
    CHECK(open_data_dir(wanted).has_value());
  }
}

}  // namespace
}  // namespace capstan::node::data_dir_test
