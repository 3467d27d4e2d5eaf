// Value syntax, which is the same in flags, environment variables and capstan.toml.
#include "node/config/option_values.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cctype>
#include <fstream>
#include <map>

#include "node/config/options.h"
#include "node/config/serve_config.h"
#include "tests/support/certificates.h"
#include "tests/support/temp_dir.h"

namespace capstan::node {
namespace {

Environment fake_environment(std::map<std::string, std::string> variables = {}) {
  variables.emplace("HOME", "/home/test");
  return [variables](const std::string& name) -> std::optional<std::string> {
    if (!variables.contains(name)) return std::nullopt;
    return variables.at(name);
  };
}

Parsed parse_flags(std::string_view command, const std::vector<std::string>& args) {
  const auto result = parse(option_table(), command, args, fake_environment());
  REQUIRE(result);
  return *result;
}

// Parses one setting as a flag, as a variable and as a line of a file, in that order.
std::vector<Checked<Parsed>> from_each_source(std::string_view command, const std::string& name,
                                              const std::string& value) {
  std::string variable = "CAPSTAN_" + name;
  for (char& c : variable) c = c == '-' ? '_' : static_cast<char>(std::toupper(c));
  const std::vector<std::string> args{"--" + name + "=" + value};
  const auto file = parse_config(option_table(), "c.toml", name + " = '" + value + "'");
  REQUIRE(file);
  return {parse(option_table(), command, args, fake_environment()),
          parse(option_table(), command, {}, fake_environment({{variable, value}})),
          parse(option_table(), command, {}, fake_environment(), *file)};
}

void check_normalized(std::string_view command, const std::string& name, const std::string& value,
                      const std::string& expected) {
  CAPTURE(name);
  for (const auto& result : from_each_source(command, name, value)) {
    REQUIRE(result);
    CHECK(result->text(name) == expected);
  }
}

Checked<ServeConfig> cp_config(std::vector<std::string> args) {
  args.emplace_back("--mode=CP");
  return serve_config(parse_flags("serve", args));
}

template <class T>
std::string usage_message(const Checked<T>& result) {
  REQUIRE(!result);
  return result.error().sentence;
}

}  // namespace

TEST_CASE("values: durations may be compound and may count days") {
  CHECK(parse_duration("1m30s", 1) == 90 * kSecond);
  CHECK(parse_duration("1d", 1) == 86400 * kSecond);
  CHECK(parse_duration("1h0m0.5s", 1) == 3'600'500'000);
  CHECK(parse_duration(" 1H 30M\r", 1) == 5400 * kSecond);
  CHECK(parse_duration("2 minutes", 1) == 120 * kSecond);
  CHECK(parse_duration("5µs2000ns", 1) == 7);
  CHECK(parse_duration("1e3ms", 1) == kSecond);
  for (const char* bad : {"1m30", "1m-30s", "s", "1 2s", "1.2.3s", "1,5s", "1M", "1mss", "infs",
                          "99999999999d", "100000000d100000000d"}) {
    CAPTURE(bad);
    CHECK(!parse_duration(bad, 1));
  }
  CHECK(cp_config({"--auto-compaction-retention=1h30m"}).value().auto_compaction.keep_for ==
        5400 * kSecond);
  CHECK(cp_config({"--auth-token-ttl=5m"}).value().token_ttl == 300 * kSecond);
}

TEST_CASE("values: every size unit is a power of 1024") {
  for (const char* size : {"8Gi", "8GiB", "8G", "8 GB", " 8gi ", "8192Mi"}) {
    CAPTURE(size);
    CHECK(size_value(size) == std::int64_t{8} << 30);
  }
  for (const char* bad : {"8i", "Gi", "-1Gi", "8Gii", "1Gi1Mi", "9999999Ti"}) {
    CAPTURE(bad);
    CHECK(!size_value(bad));
  }
}

TEST_CASE("values: a bandwidth counts bits in powers of 1000") {
  for (const char* rate : {"1500kbit", "1.5Mbit", "1.5 Mbit/s", " 1.5MBIT ", "1.5Mbps"}) {
    CAPTURE(rate);
    CHECK(bandwidth_value(rate) == 1'500'000);
  }
  CHECK(bandwidth_value("0") == 0);
  CHECK(bandwidth_text(1'500'000) == "1.5 Mbit/s");
  for (const char* bad : {"", "5", "5M", "5MB", "5MBps", "5mbps", "-1Mbit", "1Mbit2", "Mbit"}) {
    CAPTURE(bad);
    CHECK(!bandwidth_value(bad));
  }
}

TEST_CASE("values: numbers and switches allow a plus sign, padding and any case") {
  CHECK(parse_flags("incr", {"--by= +5 "}).number("by") == 5);
  CHECK(!from_each_source("incr", "by", "+-5").front());
  CHECK(parse_flags("serve", {"--lab=True"}).on("lab"));
  CHECK(!parse_flags("serve", {"--lab=OFF"}).on("lab"));
  const auto file = parse_config(option_table(), "c.toml", "timeout = 1.5");
  CHECK(parse(option_table(), "get", {}, fake_environment(), file.value())->micros("timeout") ==
        1'500'000);
}

TEST_CASE("values: keywords ignore case, and names and secrets keep it") {
  check_normalized("serve", "mode", "CP", "cp");
  check_normalized("serve", "log-level", " INFO ", "info");
  check_normalized("serve", "auth-token", "Simple", "simple");
  check_normalized("keyspace", "siblings", "Keep", "keep");
  check_normalized("keyspace", "types", "JSON, Set", "json,set");
  check_normalized("get", "endpoints", "HTTPS://A:1, B", "https://A:1,B");
  check_normalized("serve", "name", "Node1", "Node1");
  check_normalized("get", "password", "~/A, B ", "~/A, B ");
}

TEST_CASE("values: every path option expands a leading tilde") {
  for (const char* name : {"data-dir", "from-data-dir", "cert-file", "key-file", "trusted-ca-file",
                           "peer-cert-file", "peer-key-file", "peer-trusted-ca-file"}) {
    check_normalized("restore-backup", name, "~/X", "/home/test/X");
  }
  for (const char* name : {"cacert", "cert", "key"}) {
    check_normalized("get", name, "~", "/home/test");
  }
  for (const char* path : {"./~/x", "a~", "~no-such-user/x", ""}) {
    CHECK(expand_home(path, fake_environment()) == path);
  }
  CHECK(expand_home("~root/x", fake_environment()).value_or("").starts_with('/'));

  const test::TempDir home;
  std::ofstream(home / "c.toml") << "name = 'found'";
  const auto variables = fake_environment({{"HOME", home / "."}, {"CAPSTAN_CONFIG", "~/c.toml"}});
  CHECK(find_config(option_table(), {}, variables).value().values.at("name") == "found");
}

TEST_CASE("values: repeated list flags accumulate and replace the other sources") {
  CHECK(cp_config({"--name=n1", "--join=a", "--join=b,c"}).value().members.size() == 3);
  CHECK(parse_flags("serve", {"--join=a,b", "--join=a,b"}).text("join") == "a,b");
  CHECK(parse_flags("serve", {"--join=a", "--join=", "--join=b"}).text("join") == "b");
  const std::vector<std::string> args{"--endpoints=a", "--endpoints", "b"};
  const auto result =
      parse(option_table(), "get", args, fake_environment({{"CAPSTAN_ENDPOINTS", "c"}}));
  REQUIRE(result);
  CHECK(result->text("endpoints") == "b,a");  // 0.1.0 used only the last flag
  CHECK(result->warnings.empty());
}

TEST_CASE("values: a repeated single-valued flag warns which value is used") {
  const Parsed twice = parse_flags("serve", {"--mode=cp", "--mode=ap"});
  CHECK(twice.text("mode") == "ap");
  CHECK(twice.warnings.at(0) == "--mode is given more than once; the last value is used.");
  CHECK(parse_flags("serve", {"--mode=cp", "--mode=CP"}).warnings.empty());
  const Parsed files = parse_flags("serve", {"--config=a", "--config=b"});
  CHECK(files.text("config") == "a");
  CHECK(files.warnings.at(0) == "--config is given more than once; the first value is used.");
}

TEST_CASE("values: an error names the source, the value and the accepted values") {
  const auto modes = from_each_source("serve", "mode", "Banana");
  const std::string rest = "=Banana is invalid; expected cp or ap.";
  CHECK(usage_message(serve_config(modes[0].value())) == "--mode" + rest);
  CHECK(usage_message(serve_config(modes[1].value())) == "CAPSTAN_MODE" + rest);
  CHECK(usage_message(serve_config(modes[2].value())) == "c.toml: mode" + rest);
  CHECK(usage_message(from_each_source("serve", "record-bytes", "9999999Ti")[1]) ==
        "CAPSTAN_RECORD_BYTES=9999999Ti is out of range; expected a size from 0 to 8000000TiB.");
  CHECK(usage_message(from_each_source("get", "timeout", "1e999s")[2]) ==
        "c.toml: timeout=1e999s is out of range; expected a duration from 0 to 100000000d.");
  CHECK(usage_message(from_each_source("get", "limit", "99999999999999999999")[0]) ==
        "--limit=99999999999999999999 is out of range; expected a signed 64-bit integer.");
  const auto variables = fake_environment({{"CAPSTAN_MODE", "cp"}, {"CAPSTAN_LISTEN", "h:x"}});
  CHECK(usage_message(serve_config(parse(option_table(), "serve", {}, variables).value()))
            .ends_with(" (--listen is set by CAPSTAN_LISTEN)"));
}

TEST_CASE("values: an address may be a port or a URL") {
  const std::map<std::string, std::string> cases{
      {"--listen=:24000", "0.0.0.0:24000"},
      {"--listen=24000", "127.0.0.1:24000"},
      {"--listen=http://127.0.0.1:24000/", "127.0.0.1:24000"},
      {"--listen=HTTP://[::1]", "[::1]:2379"},
      {"--join=a=http://h:24000/", "h:24000"},
      {"--join=:24000", "127.0.0.1:24000"},
      {"--listen-client-urls=http://:24000", "0.0.0.0:24000"}};
  for (const auto& [flag, address] : cases) {
    CHECK(to_text(cp_config({flag}).value().listen_client.at(0)) == address);
  }
  for (const char* bad : {"--listen=", "--listen=:", "--listen=http://", "--listen=ftp://h:1",
                          "--listen=h:1/v3", "--listen=:65536", "--listen=a:1,b:2"}) {
    CHECK(usage_message(cp_config({bad})).starts_with("--listen: "));
  }
  CHECK(to_text(endpoint_of(":24000").value_or(Endpoint{})) == "127.0.0.1:24000");
  CHECK(to_text(endpoint_of("24000").value_or(Endpoint{})) == "127.0.0.1:24000");
  CHECK(to_text(endpoint_of("http://24000/").value_or(Endpoint{})) == "127.0.0.1:24000");
  CHECK(!endpoint_of("240000"));
  CHECK(usage_message(cp_config({"--listen=240000"})).contains("invalid port"));
  CHECK(!endpoint_of("h:4294969675"));
  CHECK(!endpoint_of("h:23x79"));
  CHECK(endpoint_of("http://h:23/v3").value_or(Endpoint{}).port == 23);
}

TEST_CASE("values: the scheme of an address must match the TLS settings") {
  const test::TempDir directory;
  test::Authority("authority").issue(directory / "c.pem", directory / "c.key");
  const std::string cert = "--cert-file=" + (directory / "c.pem");
  const std::string key = "--key-file=" + (directory / "c.key");
  CHECK(usage_message(cp_config({"--beside=https://h:1", cert, key})).contains("not supported"));
  for (const std::string flag : {"--listen=", "--join="}) {
    CHECK(usage_message(cp_config({flag + "HTTPS://h:1"})).contains("requires TLS"));
    CHECK(usage_message(cp_config({flag + "http://h:1", cert, key})).contains("is plaintext"));
    CHECK(cp_config({flag + "https://h:1", cert, key}).value().client_tls != nullptr);
  }
}

TEST_CASE("values: a directory is not an empty configuration file") {
  const test::TempDir directory;
  const std::vector<std::string> args{"--config=" + directory.path()};
  const auto file = find_config(option_table(), args, fake_environment());
  REQUIRE(!file);
  CHECK(file.error().sentence.contains("Is a directory"));
}

}  // namespace capstan::node
