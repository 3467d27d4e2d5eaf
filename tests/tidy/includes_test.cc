// Holds every #include line to the table of floors (docs/architecture.md): which room may name
// which, and which files alone may name an outside library.
#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "tests/support/checkout/source_dir.h"

namespace {

namespace fs = std::filesystem;
using Names = std::set<std::string>;

// Each folder and the folders directly below it. Permissions are transitive.
const std::map<std::string, Names> kMayInclude = {
    {"core/util", {}},
    {"core/storage", {"core/util"}},
    {"core/api", {"core/util"}},
    {"crdt", {"core/util"}},
    {"crdt/key", {"crdt"}},
    {"datatypes", {"crdt", "core/storage", "core/api"}},
    {"datatypes/stream", {"datatypes"}},
    {"engine", {"datatypes"}},
    {"cp/raft", {"core/storage", "core/api"}},
    {"cp/state", {"cp/raft", "engine"}},
    {"cp/engine", {"cp/state"}},
    {"ap/wire", {"crdt/key", "core/storage", "core/api"}},
    {"ap/key", {"ap/wire", "datatypes"}},
    {"ap/replica", {"ap/key", "engine"}},
    {"ap/gossip", {"ap/replica"}},
    {"ap/engine", {"ap/gossip"}},
    {"ap/legacy", {"ap/engine"}},  // other folders include only its interface
    {"web", {}},
    {"net/schema", {}},
    {"net/io", {"core/storage", "core/api"}},
    {"net/peer", {"net/io", "ap/wire", "cp/raft"}},
    {"net/service", {"net/io", "engine"}},
    {"net/grpc", {"net/service", "net/schema"}},
    {"net/pubsub", {"core/util"}},
    {"net/resp", {"net/service", "net/pubsub"}},
    {"net/script", {"net/resp"}},
    {"net/http", {"net/grpc", "ap/wire", "web"}},
    {"net/client", {"net/http"}},
    {"net/door", {"net/http", "net/resp"}},
    {"node/lifecycle", {"ap/wire"}},
    {"node/machine", {"node/lifecycle", "cp/engine", "ap/engine"}},
    {"node/config", {"net/door", "net/peer", "net/client"}},
    {"node/admin", {"node/config"}},
    {"node/startup", {"node/config", "node/machine"}},
    {"node/server", {"node/admin", "node/startup", "net/script"}},
    {"cli", {"node/server"}},
    {"sim", {"node/machine", "net/peer", "net/script"}},
    {"lab/check", {"net/service"}},
    {"lab/run", {"lab/check", "sim", "node/config"}},
    {"lab/search", {"lab/run"}},
    {"lab/report", {"lab/search"}},
    {"lab/bench", {"lab/report"}},
    {"lab/program", {"lab/report"}},
    {"lab/commands", {"lab/bench", "lab/program", "cli"}},
    {"app", {"lab/commands"}},
};

// Three folders only group the files of their parents.
std::string layer_of(const std::string& file) {
  const fs::path folder = fs::path(file).parent_path();
  const Names groups{"cp/state/pages", "datatypes/legacy", "node/machine/cache"};
  return groups.contains(folder) ? folder.parent_path() : folder;
}

bool may_include(const std::string& folder, const std::string& other) {
  return folder == other || std::ranges::any_of(kMayInclude.at(folder), [&](const auto& below) {
           return may_include(below, other);
         });
}

// A pattern of the included header, and of the files that may name it.
struct Library {
  const char* header;
  const char* files;
};
const Library kLibraries[] = {
    {R"(uv\.h)", R"(net/io/uv_.*)"},
    {R"((capnp|kj)/.*|.*\.capnp\.h)", R"(net/peer/codec_.*)"},
    {R"(lmdb\.h)", R"(core/storage/lmdb_((base|records|space)\.cc|(records|txn)\.h))"},
    {R"(xxhash\.h)", R"(core/util/hash(_avx2)?\.cc)"},
    {R"(absl/.*)", R"(ap/replica/(change_index|staged_keys)\.h)"},
    {R"(spdlog/.*|fmt/.*)", R"(core/util/trace\.cc)"},
    {R"(nghttp2/.*|google/protobuf/.*|.*\.pb\.h)",
     R"(net/\w+/grpc_.*|node/server/etcd_records\.cc)"},
    {R"(wslay/.*)", R"(net/http/websocket\.cc)"},
    {R"(zlib\.h)", R"((tests/)?net/grpc/grpc_gzip.*)"},
    {R"(crypt\.h)", R"(node/server/passwords\.cc)"},
    {R"(boost/.*)", R"(net/http/http_reader\.cc|core/util/sliced_task\.cc)"},
    {R"(simdjson\.h)", R"(lab/(check/history_read|report/replay|program/node_history)\.cc)"},
    {R"(pugixml\.hpp)", R"(lab/program/junit\.cc)"},
    {R"(histedit\.h|editline/.*)", R"(lab/commands/line_editor\.cc)"},
    {R"(CLI/.*|toml\+\+/.*|toml\.hpp)", R"(node/config/toml_library\.h)"},
    {R"(openssl/.*)", R"(net/io/(tls_.*|sha256\.cc)|net/http/websocket\.cc|net/resp/resp_scripts\.cc)"},
    {R"(sodium\.h)", R"(engine/token\.cc|node/server/passwords\.cc)"},
    {R"(yaml-cpp/.*)", R"(node/config/(etcd_file|yaml_limits)\.cc)"},
    {R"(hiredis\.h)",
     R"((lab/bench/bench_client_resp|lab/run/script_commands|cli/copy_connection)\.cc)"},
    {R"(lua\.hpp)", R"(lab/run/lua_sandbox\.cc|net/script/lua_sandbox\.h)"},
    {R"(msgpack/.*)", R"(net/script/lua_codecs\.cc)"},
    {R"(nlohmann/json_fwd\.hpp)",
     R"(lab/run/incident_fields\.h|lab/bench/bench_(figures|tables)\.h|lab/program/test_report\.h)"},
    {R"(nlohmann/(?!json_fwd).*)",
     R"((net|node|cli|lab)/.*\.cc|datatypes/data_json\.cc|net/http/json_io\.h)"},
};

struct Include {
  std::string file, header;
  bool ours;
};

std::vector<Include> all_includes() {
  static const std::regex line_pattern(R"re(^\s*#\s*include\s*([<"])([^>"]+)[>"].*)re");
  std::vector<Include> out;
  Names layers;
  for (const auto& [folder, unused] : kMayInclude) layers.insert(*fs::path(folder).begin());
  for (const std::string& room : layers) {
    const fs::path root = capstan::test::source_dir();
    for (const auto& entry : fs::recursive_directory_iterator(root / room)) {
      const std::string extension = entry.path().extension();
      if (extension != ".h" && extension != ".cc") continue;
      std::ifstream in(entry.path());
      std::string line;
      std::smatch match;
      while (std::getline(in, line)) {
        if (std::regex_match(line, match, line_pattern)) {
          out.push_back({fs::relative(entry.path(), root), match[2], match[1] == "\""});
        }
      }
    }
  }
  return out;
}

TEST_CASE("tidy: a folder includes only the folders below it") {
  const std::vector<Include> includes = all_includes();
  REQUIRE(includes.size() > 100);  // or the walk found nothing to judge
  for (const Include& include : includes) {
    const std::string folder = layer_of(include.file), named = layer_of(include.header);
    CAPTURE(include.file);
    CAPTURE(include.header);
    REQUIRE(kMayInclude.contains(folder));
    if (!include.ours || named.empty()) continue;  // a library or a generated header
    if (include.header == "ap/legacy/legacy.h" && may_include(folder, "ap/replica")) continue;
    CHECK(may_include(folder, named));
    if (folder.starts_with("net/") && named == "cp/raft") {
      CHECK((include.header == "cp/raft/message.h" || include.header == "cp/raft/ports.h"));
    }
  }
  CHECK(!may_include("cp/engine", "ap/wire"));
  CHECK(!may_include("ap/engine", "cp/raft"));
}

TEST_CASE("tidy: an outside library is named by its own files alone") {
  for (const Include& include : all_includes()) {
    for (const Library& library : kLibraries) {
      if (!std::regex_match(include.header, std::regex(library.header))) continue;
      CAPTURE(include.file);
      CAPTURE(include.header);
      CHECK(std::regex_match(include.file, std::regex(library.files)));
    }
  }
}

TEST_CASE("tidy: a .cc file includes its own header first") {
  std::map<std::string, std::string> first;
  for (const Include& include : all_includes()) first.try_emplace(include.file, include.header);
  for (const auto& [file, header] : first) {
    if (!file.ends_with(".cc")) continue;
    const std::string own = file.substr(0, file.size() - 3) + ".h";
    if (!fs::exists(fs::path(capstan::test::source_dir()) / own)) continue;
    CAPTURE(file);
    CHECK(header == own);
  }
}

// Of a header that asks for one, the files that include it would have two kinds.
TEST_CASE("tidy: planted bugs are asked for by .cc files alone") {
  for (const Include& include : all_includes()) {
    if (!include.header.ends_with("/mutants.h")) continue;
    CAPTURE(include.file);
    CHECK(include.file.ends_with(".cc"));
  }
}

// The headers that a unity build supplies through other files: here alone it is seen that one
// is missing. What a name of theirs is found by; other names are in the header that is called like
// them.
const std::map<std::string, std::string> kHome = {
    {"from_chars", "charconv"}, {"function", "functional"},
    {"get_if", "variant"},      {"holds_alternative", "variant"},
    {"make_shared", "memory"},  {"make_unique", "memory"},
    {"memcmp", "cstring"},      {"memcpy", "cstring"},
    {"nullopt", "optional"},    {"ranges", "algorithm"},
    {"shared_ptr", "memory"},   {"sort", "algorithm"},
    {"to_chars", "charconv"},   {"to_string", "string"},
    {"unexpected", "expected"}, {"unique_ptr", "memory"}};
const Names kPrecompiled = {"algorithm",     "array",    "atomic",     "charconv", "cstring",
                            "deque",         "expected", "functional", "map",      "memory",
                            "optional",      "set",      "span",       "string",   "string_view",
                            "unordered_map", "variant",  "vector"};

void add_headers(const std::string& file, const std::multimap<std::string, Include>& includes,
                 Names& seen, Names& headers) {
  if (!seen.insert(file).second) return;
  for (auto [it, end] = includes.equal_range(file); it != end; ++it) {
    if (it->second.ours) {
      add_headers(it->second.header, includes, seen, headers);
    } else {
      headers.insert(it->second.header);
    }
  }
}

TEST_CASE("tidy: a standard header is included where it is used, by the file or a header of ours") {
  std::multimap<std::string, Include> includes;
  for (const Include& include : all_includes()) includes.emplace(include.file, include);
  static const std::regex name_pattern(R"(\bstd::(\w+))");
  std::size_t judged = 0;
  for (auto it = includes.begin(); it != includes.end(); it = includes.upper_bound(it->first)) {
    const std::string& file = it->first;
    Names seen, headers;
    add_headers(file, includes, seen, headers);
    std::ifstream in(fs::path(capstan::test::source_dir()) / file);
    std::string line;
    while (std::getline(in, line)) {
      line.resize(std::min(line.find("//"), line.size()));
      for (std::sregex_iterator name(line.begin(), line.end(), name_pattern), end; name != end;
           ++name) {
        const auto home = kHome.find((*name)[1]);
        const std::string header = home == kHome.end() ? (*name)[1].str() : home->second;
        if (!kPrecompiled.contains(header)) continue;
        CAPTURE(file);
        CAPTURE(line);
        CHECK(headers.contains(header));
        ++judged;
      }
    }
  }
  CHECK(judged > 1000);  // or the walk found nothing to judge
}

}  // namespace
