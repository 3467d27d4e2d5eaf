#include "net/http/http_pages.h"

#include <doctest/doctest.h>

#include "tests/net/http/http_script.h"
#include "web/files.h"

namespace capstan::net {

using namespace test;

namespace {

struct Browser : HttpScript {
  // As one that is at `page` asks `host`.
  std::string ask(const std::string& method, const std::string& target, const std::string& host,
                  const std::string& page = "", const std::string& body = "") {
    return say(method + ' ' + target + " HTTP/1.1\r\nHost: " + host + "\r\n" +
               "User-Agent: Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/128.0\r\n" +
               (page.empty() ? "" : "Origin: " + page + "\r\n") + "Authorization: hers\r\n" +
               "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body);
  }
};

}  // namespace

TEST_CASE("pages: the dashboard's files, for themselves alone") {
  Browser browser;
  const std::string page = browser.ask("GET", "/", "127.0.0.1:2379");
  CHECK(status_in(page) == 200);
  CHECK(page.contains("Content-Type: text/html; charset=utf-8\r\n"));
  CHECK(page.contains("Content-Security-Policy: default-src 'self';"));
  CHECK(body_in(page) == web::file("index.html")->bytes);
  // Whatever the page names is there.
  std::size_t named = 0;
  for (std::size_t at = 0; (at = page.find("web/", at)) != std::string::npos; ++named) {
    const std::size_t end = page.find('"', at);
    CHECK(status_in(browser.ask("GET", '/' + page.substr(at, end - at), "localhost:2379")) == 200);
    at = end;
  }
  CHECK(named >= 3);
  CHECK(status_in(browser.ask("GET", "/web/none.js", "localhost")) == 404);
  CHECK(status_in(browser.ask("GET", "/web/../CMakeLists.txt", "localhost")) == 404);
  CHECK(status_in(browser.ask("POST", "/", "localhost")) == 405);
}

// A name of somebody else's may be made to mean this address; then its pages are of one origin with
// the node.
TEST_CASE("pages: asked for by an address, or by a name that the node has") {
  Browser browser;
  browser.options.names = {"store.example"};
  for (const char* host : {"10.0.0.1:2379", "[::1]:2379", "localhost", "a.localhost:80",
                           "store.example:2379", "store.example"}) {
    CAPTURE(host);
    CHECK(status_in(browser.ask("GET", "/", host)) == 200);
  }
  for (const char* host : {"evil.example", "evil.example:2379", "10.0.0.1.evil.example:2379",
                           "localhost.evil.example", "xstore.example"}) {
    CAPTURE(host);
    for (const char* path : {"/", "/web/app.js", "/api/v1/events", "/api/v1/at/ap/n1/status"})
      CHECK(status_in(browser.ask("GET", path, host)) == 403);
  }
}

TEST_CASE("pages: other nodes are asked through this one, in the name of whoever asks") {
  Browser browser;
  const std::string page = "http://127.0.0.1:2379";
  const auto ask = [&](const std::string& target, const std::string& from) {
    return browser.ask("POST", target, "127.0.0.1:2379", from, "{}");
  };
  CHECK(body_in(ask("/api/v1/at/ap/n2/conflicts?limit=3", page)) ==
        "ap n2 POST /api/v1/conflicts?limit=3 hers {}");
  CHECK(status_in(ask("/api/v1/at/ap/n2", page)) == 404);
  // Pages of others may send, though not read: so they must not be heard.
  for (const char* other : {"http://evil.example", "https://127.0.0.1:2380", "null"}) {
    CAPTURE(other);
    CHECK(status_in(ask("/api/v1/at/ap/n2/kv", other)) == 403);
    CHECK(status_in(ask("/api/v1/kv", other)) == 403);
    CHECK(status_in(ask("/api/v1/lab", other)) == 403);
  }
  // Nor one whose name was made to mean this address.
  CHECK(status_in(browser.ask("POST", "/api/v1/kv", "evil.example", "http://evil.example", "{}")) ==
        403);
  CHECK(browser.handler.handled == 0);
}

TEST_CASE("pages: pictures come one by one, the latest to who was slow") {
  Browser browser;
  const std::string head = browser.ask("GET", "/api/v1/events", "localhost");
  CHECK(head.contains("Content-Type: text/event-stream\r\n"));
  browser.handler.show("{\"a\":1}");
  CHECK(browser.hear() == "f\r\ndata: {\"a\":1}\n\n\r\n");
  CHECK(browser.hear().empty());
  browser.handler.show("{\"a\":2}");
  browser.handler.show("{\"a\":3}");
  CHECK(browser.hear() == "f\r\ndata: {\"a\":3}\n\n\r\n");
  browser.session->shut();
  CHECK(browser.hear() == "0\r\n\r\n");
}

}  // namespace capstan::net
