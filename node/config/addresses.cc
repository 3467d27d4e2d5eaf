#include "node/config/addresses.h"

#include <algorithm>

#include "core/util/ascii.h"

namespace capstan::node {
namespace {

// gRPC clients also write unix:PATH.
std::optional<Url> socket_url(std::string_view text) {
  const std::size_t colon = text.find(':');
  const std::string scheme = ascii_lower(text.substr(0, colon));
  if (colon == std::string_view::npos || (scheme != "unix" && scheme != "unixs")) return {};
  std::string_view path = text.substr(colon + 1);
  if (integer_value(path)) return {};  // a host named "unix"
  if (path.starts_with("//")) path.remove_prefix(2);
  return url_of(scheme + "://" + std::string(path));
}

}  // namespace

std::optional<Endpoint> endpoint_of(std::string text, bool tls) {
  if (std::optional<Url> socket = socket_url(text)) return socket;
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!ascii_lower(text).starts_with(scheme)) continue;
    text.erase(0, scheme.size());
    tls = scheme == "https://";
    break;
  }
  if (text.ends_with('/')) text.pop_back();
  // The resolver would read a bare number as an IPv4 address.
  if (integer_value(text).value_or(0) > 0) text.insert(text.begin(), ':');
  Endpoint at{{text, 2379}, tls};
  const std::size_t bracket = text.rfind(']');
  const std::size_t colon = text.rfind(':');
  if (colon != std::string::npos && (bracket == std::string::npos || colon > bracket)) {
    at.host = colon == 0 ? "127.0.0.1" : text.substr(0, colon);
    const std::string rest = text.substr(colon + 1);  // a path after the port is ignored
    const std::int64_t port = integer_value(rest.substr(0, rest.find('/'))).value_or(0);
    at.port = static_cast<int>(std::clamp<std::int64_t>(port, 0, 65536));
  }
  if (at.host.starts_with('[') && at.host.ends_with(']')) {
    at.host = at.host.substr(1, at.host.size() - 2);
  }
  if (at.host.empty() || at.port <= 0 || at.port > 65535) return std::nullopt;
  return at;
}

std::optional<Endpoint> client_address(const PeerStatus& member) {
  for (const std::string& url : member.client_urls) {
    // A socket's path is valid only on the member's own host.
    if (std::optional<Endpoint> at = endpoint_of(url); at && !socket_path(at->host)) {
      // a node that listens everywhere is found where its peers find it
      if (any_address(at->host)) {
        const std::optional<PeerUrls> peer = peer_urls_of(member.peer_address);
        if (peer && !socket_path(peer->host)) at->host = peer->host;
      }
      return at;
    }
  }
  return std::nullopt;
}

std::vector<std::string> split(std::string_view text, char by) {
  std::vector<std::string> parts;
  while (!text.empty()) {
    std::string_view part = text.substr(0, text.find(by));
    text.remove_prefix(std::min(part.size() + 1, text.size()));
    while (!part.empty() && part.front() == ' ') part.remove_prefix(1);
    while (!part.empty() && part.back() == ' ') part.remove_suffix(1);
    if (!part.empty()) parts.emplace_back(part);
  }
  return parts;
}

bool any_address(const std::string& host) { return host == "0.0.0.0" || host == "::"; }

std::string spelling_note(const std::string& written) {
  return written.find("localhost") != std::string::npos ? " (localhost is 127.0.0.1)" : "";
}

namespace {

std::unexpected<UsageError> missing_certificate(std::string_view flag, std::string_view url,
                                                const Scheme& scheme) {
  return wrong("--" + std::string(flag) + ": " + std::string(url) + " requires TLS; specify " +
               scheme.flag("cert-file") + " and " + scheme.flag("key-file") + ", or use http://.");
}

// Removes a trailing slash and the scheme, which must match the TLS settings of the port.
Checked<std::string_view> without_scheme(std::string_view flag, std::string_view url,
                                         const Scheme& scheme) {
  if (url.ends_with('/') && !url.ends_with("//")) url.remove_suffix(1);
  const bool secure = url.starts_with("https://");
  if (!secure && !url.starts_with("http://")) return url;
  if (secure && !scheme.tls) return missing_certificate(flag, url, scheme);
  if (!secure && scheme.tls) return plaintext_error(flag, url, scheme);
  return url.substr(scheme.text().size());
}

}  // namespace

Checked<HostPort> parse_address(std::string_view flag, std::string_view text, int default_port,
                                const Scheme& scheme) {
  const auto bad = [&](std::string_view why) {
    return wrong("--" + std::string(flag) + ": \"" + std::string(text) + "\" " + std::string(why) +
                 ".");
  };
  HostPort out{"", default_port};
  const Checked<std::string_view> bare = without_scheme(flag, text, scheme);
  if (!bare) return std::unexpected(bare.error());
  std::string_view rest = *bare;
  constexpr std::string_view kInvalid =
      "is invalid; expected one HOST[:PORT], :PORT, or http(s) URL without a path";
  if (rest.find_first_of("/,") != std::string_view::npos) return bad(kInvalid);
  if (const NumericValue port = integer_value(rest); port && *port > 0) {
    if (*port > 65535) return bad("has an invalid port; expected 0 to 65535");
    return HostPort{"127.0.0.1", static_cast<int>(*port)};
  }
  if (rest.starts_with('[')) {
    const std::size_t end = rest.find(']');
    if (end == std::string_view::npos) return bad("has no closing bracket; expected [IPV6]:PORT");
    out.host = rest.substr(1, end - 1);
    rest.remove_prefix(end + 1);
  } else {
    const std::size_t colon = rest.find(':');
    if (colon != std::string_view::npos && rest.find(':', colon + 1) != std::string_view::npos) {
      return bad("has several colons; write an IPv6 address in brackets");
    }
    out.host = rest.substr(0, colon);
    rest.remove_prefix(out.host.size());
    if (colon == 0) out.host = flag.starts_with("listen") ? "0.0.0.0" : "127.0.0.1";
  }
  if (out.host.empty()) return bad(kInvalid);
  if (rest.empty()) return out;
  if (rest.front() != ':') return bad(kInvalid);
  rest.remove_prefix(1);
  int port = 0;
  const auto [end, error] = std::from_chars(rest.data(), rest.data() + rest.size(), port);
  if (error != std::errc{} || end != rest.data() + rest.size() || port < 0 || port > 65535) {
    return bad("has an invalid port; expected 0 to 65535");
  }
  out.port = port;
  return out;
}

std::unexpected<UsageError> plaintext_error(std::string_view flag, std::string_view url,
                                            const Scheme& scheme) {
  return wrong("--" + std::string(flag) + ": " + std::string(url) + " is plaintext, but " +
               scheme.flag("cert-file") + " enables TLS; use https://, or remove the certificate.");
}

std::string address_text(const HostPort& address) {
  if (socket_path(address.host)) return address.host;
  return to_text(address.host == "::1" ? address : normal(address));
}

Checked<Url> parse_url(std::string_view flag, std::string_view url, const Scheme& scheme) {
  const std::string what = "--" + std::string(flag) + ": ";
  if (const std::optional<Url> socket = socket_url(url)) {
    if (socket->tls && !scheme.tls) return missing_certificate(flag, url, scheme);
    return *socket;
  }
  const bool secure = url.starts_with("https://");
  if (!secure && !url.starts_with("http://")) {
    return wrong(what + "\"" + std::string(url) + "\" is not a URL; expected " + scheme.text() +
                 "HOST:PORT.");
  }
  const Checked<HostPort> address =
      parse_address(flag, url, -1, {secure && scheme.tls, scheme.port});
  if (!address) return std::unexpected(address.error());
  if (address->port < 0) {
    return wrong(what + std::string(url) + " has no port; expected a URL that ends in :PORT.");
  }
  return Url{*address, secure};
}

Checked<std::vector<Url>> parse_urls(const std::string& flag, const Parsed& parsed,
                                     const Scheme& scheme) {
  std::string text = parsed.text(flag);
  if (!parsed.has(flag) && text.starts_with("http://")) text.replace(0, 7, scheme.text());
  std::vector<Url> out;
  for (const std::string& url : split(text, ',')) {
    Checked<Url> address = parse_url(flag, url, scheme);
    if (!address) return std::unexpected(address.error());
    out.push_back(*address);
  }
  if (out.empty()) return wrong("--" + flag + " is empty; list at least one URL.");
  for (std::size_t i = 0; i < out.size(); ++i) {
    for (std::size_t j = 0; j < i; ++j) {
      if ((out[i].port != 0 || socket_path(out[i].host)) && out[i].tls == out[j].tls &&
          same_address(out[i], out[j])) {
        return wrong("--" + flag + " lists " + address_text(out[i]) + " twice" +
                     spelling_note(text) + ".");
      }
    }
  }
  return out;
}

}  // namespace capstan::node
