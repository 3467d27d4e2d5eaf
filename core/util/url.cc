#include "core/util/url.h"

#include <algorithm>
#include <ranges>

#include "core/util/ascii.h"
#include "core/util/check.h"

namespace capstan {
namespace {

constexpr std::string_view kSocketPrefix = "unix:";

}  // namespace

HostPort unix_socket(std::string_view path) { return {std::string(kSocketPrefix).append(path), 0}; }

std::optional<std::string_view> socket_path(std::string_view host) {
  if (!host.starts_with(kSocketPrefix)) return std::nullopt;
  return host.substr(kSocketPrefix.size());
}

std::string certificate_host(const std::string& host) {
  const std::optional<std::string_view> path = socket_path(host);
  if (!path) return host;
  const std::string_view file = path->substr(path->rfind('/') + 1);
  const std::string_view name = file.substr(0, file.find(':'));
  return std::string(name.empty() ? "localhost" : name);
}

bool same_address(const HostPort& a, const HostPort& b) {
  const auto spelling = [](const std::string& host) {
    return socket_path(host) || host == "::1" ? host : comparable_host(host);
  };
  return a.port == b.port && spelling(a.host) == spelling(b.host);
}

std::optional<Url> url_of(std::string_view text) {
  const std::size_t end = text.find("://");
  if (end == std::string_view::npos) return std::nullopt;
  const std::string scheme = ascii_lower(text.substr(0, end));
  std::string_view rest = text.substr(end + 3);
  if (scheme == "unix" || scheme == "unixs") {
    if (rest.empty() || rest.ends_with('/') || rest.contains('\0')) return std::nullopt;
    return Url{unix_socket(rest), scheme == "unixs"};
  }
  if (scheme != "http" && scheme != "https") return std::nullopt;
  if (rest.ends_with('/')) rest.remove_suffix(1);
  std::optional<HostPort> address = address_of(rest);
  if (!address || address->host.empty() || rest.contains('/') || socket_path(address->host)) {
    return std::nullopt;
  }
  return Url{*std::move(address), scheme == "https"};
}

std::string url_text(const Url& url) {
  if (const auto path = socket_path(url.host)) {
    return std::string(url.tls ? "unixs://" : "unix://").append(*path);
  }
  return (url.tls ? "https://" : "http://") + to_text(url);
}

PeerUrls::PeerUrls(std::vector<Url> urls) : list_(std::move(urls)) {
  CAPSTAN_ASSERT(!list_.empty());
  std::ranges::sort(list_, {}, url_text);
  list_.erase(std::ranges::unique(list_).begin(), list_.end());
  host = list_.front().host;
  port = list_.front().port;
}

std::vector<Url> PeerUrls::urls(bool usual_tls) const {
  return list_.empty() ? std::vector<Url>{{{host, port}, usual_tls}} : list_;
}

PeerUrls PeerUrls::shortened(bool usual_tls) const {
  const bool fits = list_.size() == 1 && list_.front().tls == usual_tls && !socket_path(host);
  return fits ? PeerUrls(host, port) : *this;
}

bool PeerUrls::overlaps(const PeerUrls& other) const {
  // Release 0.1.0 stored ::1 as 127.0.0.1.
  if (list_.empty() && other.list_.empty()) return normal(*this) == normal(other);
  return std::ranges::any_of(urls(false), [theirs = other.urls(false)](const Url& ours) {
    return std::ranges::any_of(theirs, [&](const Url& url) { return same_address(ours, url); });
  });
}

std::optional<PeerUrls> peer_urls_of(std::string_view text) {
  if (!is_url_list(text)) {
    std::optional<HostPort> address = address_of(text);
    if (!address || text.contains(',') || socket_path(address->host)) return std::nullopt;
    return PeerUrls(*std::move(address));
  }
  std::vector<Url> urls;
  for (const auto part : std::views::split(text, ',')) {
    std::optional<Url> url = url_of(std::string_view(part.begin(), part.end()));
    if (!url) return std::nullopt;
    urls.push_back(*std::move(url));
  }
  return PeerUrls(std::move(urls));
}

std::string to_text(const PeerUrls& peer) {
  if (peer.list().empty()) return to_text(HostPort{peer.host, peer.port});
  std::string text;
  for (const Url& url : peer.list()) text += (text.empty() ? "" : ",") + url_text(url);
  return text;
}

bool peers_overlap(std::string_view a, std::string_view b) {
  if (!is_url_list(a) && !is_url_list(b)) return a == b;
  const std::optional<PeerUrls> first = peer_urls_of(a), second = peer_urls_of(b);
  return first && second && first->overlaps(*second);
}

}  // namespace capstan
