#include "core/util/url.h"

#include <doctest/doctest.h>

namespace capstan {

TEST_CASE("url: valid URLs are written as they were read") {
  for (const std::string text :
       {"http://h:1", "https://[::1]:2380", "unix://localhost:2379", "unixs:///run/etcd.sock"}) {
    CHECK(url_text(url_of(text).value_or(Url{})) == text);
  }
  for (const char* text : {"h:1", "http://h", "http://h:0", "http://h:1/v3", "http://[]:1",
                           "ftp://h:1", "unix://", "unix:///run/", "http://unix:s:1"}) {
    CAPTURE(text);
    CHECK(!url_of(text));
  }
  CHECK(certificate_host(unix_socket("/run/localhost:2379").host) == "localhost");
}

TEST_CASE("url: a member record of release 0.1.0 keeps its text and takes the usual scheme") {
  for (const std::string text : {"10.0.0.1:2380", "[::1]:2380"}) {
    const PeerUrls peer = peer_urls_of(text).value_or(PeerUrls());
    CHECK(to_text(peer) == text);
    CHECK(url_text(peer.urls(true).at(0)) == "https://" + text);
    CHECK(PeerUrls(peer.urls(true)).shortened(true) == peer);
    CHECK(to_text(PeerUrls(peer.urls(true)).shortened(false)) == "https://" + text);
  }
}

TEST_CASE("url: a list of peer URLs has one spelling, and overlaps by address") {
  CHECK(to_text(peer_urls_of("unix://s,https://b:1,http://a:1,http://a:1/").value_or(PeerUrls())) ==
        "http://a:1,https://b:1,unix://s");
  CHECK(!peer_urls_of("http://a:1,b:1"));
  CHECK(!peer_urls_of("a:1,b:1"));
  CHECK(!peer_urls_of("http://a:1,"));
  CHECK(peers_overlap("http://a:1,https://b:1", "b:1"));
  CHECK(!peers_overlap("http://a:1,https://b:1", "b:2"));
  CHECK(!peers_overlap("http://[::1]:1,unix://s", "http://127.0.0.1:1,unix://S"));
}

}  // namespace capstan
