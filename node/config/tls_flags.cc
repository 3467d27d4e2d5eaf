#include "node/config/tls_flags.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/ascii.h"
#include "core/util/url.h"
#include "net/io/tls_self_signed.h"
#include "node/config/serve_config.h"

namespace capstan::node {
namespace {

Checked<std::shared_ptr<net::TlsContext>> loaded(net::TlsOptions options) {
  auto context = net::TlsContext::load(std::move(options));
  if (!context) return wrong(context.error().context);
  return std::move(*context);
}

net::TlsFile file(const Parsed& parsed, const std::string& flag) {
  return {"--" + flag, parsed.text(flag)};
}

// Certificate and key go together.
Checked<void> both(const net::TlsFile& certificate, const net::TlsFile& key) {
  if (certificate.path.empty() == key.path.empty()) return {};
  const bool key_missing = key.path.empty();
  return wrong((key_missing ? certificate : key).flag + " is given without " +
               (key_missing ? key : certificate).flag + "; TLS requires both.");
}

// The names of one port's flags, without dashes.
struct PortFlags {
  explicit PortFlags(std::string_view port)
      : prefix(port),
        crl(port == kPeerPort ? "peer-crl-file" : "client-crl-file"),
        allowed_hosts(port == kPeerPort ? "peer-cert-allowed-hostname"
                                        : "client-cert-allowed-hostname"),
        allowed_names(port == kPeerPort ? "peer-cert-allowed-cn" : "") {}

  std::string prefix, crl, allowed_hosts, allowed_names;
  std::string certificate = prefix + "cert-file", key = prefix + "key-file";
  std::string client_certificate = prefix + "client-cert-file";
  std::string client_key = prefix + "client-key-file";
  std::string authority = prefix + "trusted-ca-file", demand = prefix + "client-cert-auth";
  std::string automatic = prefix + "auto-tls";
};

// etcd's configuration files set unused settings to the empty string.
bool is_given(const Parsed& parsed, const std::string& flag) { return !parsed.text(flag).empty(); }

Checked<net::TlsVersion> tls_version(const Parsed& parsed, std::string_view flag,
                                     net::TlsVersion otherwise) {
  const std::string text = ascii_lower(parsed.text(flag));
  if (text.empty()) return otherwise;
  if (text == "tls1.2") return net::TlsVersion::k12;
  if (text == "tls1.3") return net::TlsVersion::k13;
  return std::unexpected(parsed.invalid(flag, "TLS1.2 or TLS1.3"));
}

// The versions and cipher suites, which apply to both ports.
Checked<net::TlsPolicy> shared_policy(const Parsed& parsed, std::vector<std::string>& notes) {
  using Kind = net::CipherSuiteKind;
  const auto min = tls_version(parsed, "tls-min-version", net::TlsVersion::k12);
  const auto max = tls_version(parsed, "tls-max-version", net::TlsVersion::k13);
  if (!min || !max) return std::unexpected(min ? max.error() : min.error());
  if (*min > *max) return wrong("--tls-min-version is higher than --tls-max-version.");
  net::TlsPolicy policy{*min, *max, split(parsed.text("cipher-suites"), ',')};
  if (policy.cipher_suites.empty()) return policy;
  bool has_tls12 = false, has_tls13 = false;
  for (const std::string& name : policy.cipher_suites) {
    const Kind kind = net::cipher_suite_kind(name);
    if (kind == Kind::kUnknown) {
      return wrong("--cipher-suites: \"" + name +
                   "\" is unknown; expected a name such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256.");
    }
    if (kind == Kind::kObsolete) {
      notes.push_back("note: --cipher-suites: " + name + " is obsolete and is not offered.");
    }
    has_tls12 = has_tls12 || kind == Kind::kTls12;
    has_tls13 = has_tls13 || kind == Kind::kTls13;
  }
  if (!(has_tls12 && *min == net::TlsVersion::k12) &&
      !(has_tls13 && *max == net::TlsVersion::k13)) {
    return wrong(
        "--cipher-suites lists no usable suite for the versions from --tls-min-version to "
        "--tls-max-version.");
  }
  if (!has_tls12) policy.version_min = net::TlsVersion::k13;
  return policy;
}

Checked<net::SelfSigned> generated_certificate(const Parsed& parsed, std::string_view port,
                                               const ServeConfig& config) {
  constexpr std::int64_t kYearsMax = 1000;
  constexpr std::string_view kValidity = "self-signed-cert-validity";
  const std::int64_t years = parsed.has(kValidity) ? parsed.number(kValidity) : 1;
  if (years < 1 || years > kYearsMax) {
    return std::unexpected(parsed.invalid(kValidity, "a number of years from 1 to 1000"));
  }
  std::vector<std::string> hosts;
  const auto add = [&hosts](const std::vector<Url>& urls) {
    for (const Url& url : urls) hosts.push_back(certificate_host(url.host));
  };
  if (port == kPeerPort) {
    add(config.listen_peer);
  } else {
    for (const auto* urls :
         {&config.listen_client, &config.listen_client_http, &config.listen_metrics})
      add(*urls);
    for (const std::string& text : config.advertise_client) {
      if (const std::optional<Url> url = url_of(text)) add({*url});
    }
  }
  return net::find_or_generate_certificate(
      config.data_dir + (port == kPeerPort ? "/fixtures/peer" : "/fixtures/client"), hosts,
      static_cast<int>(years) * 365);
}

Checked<std::shared_ptr<net::TlsContext>> port_tls(const Parsed& parsed, std::string_view port,
                                                   net::TlsPolicy policy, ServeConfig& config) {
  if (!has_certificate(parsed, port)) return nullptr;
  const PortFlags flags(port);
  net::TlsOptions options;
  options.certificate = file(parsed, flags.certificate);
  options.key = file(parsed, flags.key);
  options.client_certificate = file(parsed, flags.client_certificate);
  options.client_key = file(parsed, flags.client_key);
  options.authority = file(parsed, flags.authority);
  options.revocations = file(parsed, flags.crl);
  options.demand_certificate = is_given(parsed, flags.authority);
  if (options.certificate.path.empty()) {
    Checked<net::SelfSigned> pair = generated_certificate(parsed, port, config);
    if (!pair) return std::unexpected(pair.error());
    options.certificate = {"--" + flags.automatic, pair->directory + "/cert.pem",
                           pair->certificate};
    options.key = {"--" + flags.automatic, pair->directory + "/key.pem", pair->key};
    options.verify = options.demand_certificate;  // the other nodes sign their own certificates too
    config.self_signed.push_back(*std::move(pair));
  } else if (parsed.on(flags.automatic)) {
    config.notes.push_back("note: --" + flags.certificate + " takes precedence over --" +
                           flags.automatic + ".");
  }
  policy.allowed_hosts = split(parsed.text(flags.allowed_hosts), ',');
  policy.allowed_common_names = split(parsed.text(flags.allowed_names), ',');
  policy.allowed_flag =
      "--" + (policy.allowed_hosts.empty() ? flags.allowed_names : flags.allowed_hosts);
  policy.restricts_servers = port == kPeerPort;
  options.policy = std::move(policy);
  if (port == kPeerPort) {
    options.protocols = {"capstan"};
    options.listener_protocols = {"http/1.1"};
  } else {
    options.protocols = {"http/1.1", "h2"};
    // A node calls only the client ports of members.
    options.server_authority = file(parsed, PortFlags(kPeerPort).authority);
  }
  return loaded(std::move(options));
}

}  // namespace

bool has_certificate(const Parsed& parsed, std::string_view port) {
  const PortFlags flags(port);
  return is_given(parsed, flags.certificate) || parsed.on(flags.automatic);
}

Checked<void> check_tls_flags(const Parsed& parsed, std::string_view port) {
  const PortFlags flags(port);
  if (auto ok = both(file(parsed, flags.certificate), file(parsed, flags.key)); !ok) return ok;
  if (auto ok = both(file(parsed, flags.client_certificate), file(parsed, flags.client_key)); !ok)
    return ok;
  const auto is_set = [&](const std::string& flag) {
    return flag == flags.demand ? parsed.on(flag) : is_given(parsed, flag);
  };
  for (const std::string& flag : {flags.authority, flags.demand, flags.crl, flags.allowed_hosts,
                                  flags.allowed_names, flags.client_certificate}) {
    if (!is_set(flag)) continue;
    if (!has_certificate(parsed, port)) {
      return wrong("--" + flag + " requires TLS; specify --" + flags.certificate + " and --" +
                   flags.key + " as well.");
    }
    if (flag != flags.client_certificate && !is_set(flags.authority)) {
      return wrong("--" + flag + " requires a certificate authority; specify --" + flags.authority +
                   "=FILE as well.");
    }
  }
  for (const std::string& flag : {flags.allowed_hosts, flags.allowed_names}) {
    if (is_set(flag) && split(parsed.text(flag), ',').empty()) {
      return std::unexpected(parsed.invalid(flag, "at least one name"));
    }
  }
  if (is_set(flags.allowed_hosts) && is_set(flags.allowed_names)) {
    return wrong("--" + flags.allowed_names + " cannot be combined with --" + flags.allowed_hosts +
                 ".");
  }
  if (port == kPeerPort && is_set(flags.authority) && !is_set(flags.certificate)) {
    return wrong(
        "--peer-auto-tls cannot be combined with --peer-trusted-ca-file, because that CA "
        "has not signed the generated certificates.");
  }
  return {};
}

Checked<void> read_tls(const Parsed& parsed, ServeConfig& config) {
  const Checked<net::TlsPolicy> policy = shared_policy(parsed, config.notes);
  if (!policy) return std::unexpected(policy.error());
  for (const auto& [port, context] :
       {std::pair{kClientPort, &config.client_tls}, std::pair{kPeerPort, &config.peer_tls}}) {
    auto tls = port_tls(parsed, port, *policy, config);
    if (!tls) return std::unexpected(tls.error());
    *context = *std::move(tls);
  }
  config.verifies_peer_hosts = !parsed.on("peer-skip-client-san-verification");
  return {};
}

bool is_reloadable_tls_flag(std::string_view flag, std::string_view port) {
  const PortFlags flags(port);
  return flag == "tls-min-version" || flag == "tls-max-version" || flag == "cipher-suites" ||
         std::ranges::count(std::array{flags.certificate, flags.key, flags.client_certificate,
                                       flags.client_key, flags.authority, flags.crl,
                                       flags.allowed_hosts, flags.allowed_names, flags.automatic},
                            flag) > 0;
}

Checked<std::shared_ptr<net::TlsContext>> client_tls(const Parsed& parsed,
                                                     const std::string& protocol) {
  net::TlsOptions options;
  options.certificate = file(parsed, "cert");
  options.key = file(parsed, "key");
  options.authority = file(parsed, "cacert");
  options.verify = !parsed.on("insecure-skip-tls-verify");
  options.protocols = {protocol};
  if (auto ok = both(options.certificate, options.key); !ok) return std::unexpected(ok.error());
  return loaded(std::move(options));
}

bool asks_for_tls(const Parsed& parsed) {
  constexpr std::array<std::string_view, 3> kFiles{"cacert", "cert", "key"};
  return parsed.on("insecure-skip-tls-verify") ||
         std::ranges::any_of(kFiles, [&](std::string_view flag) { return parsed.has(flag); });
}

}  // namespace capstan::node
