#include "net/io/uv_resolver.h"

#include <netdb.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

namespace capstan::net {
namespace {

constexpr Micros kSlowLookup = 100 * kMillisecond;
constexpr std::size_t kResolvedNamesMax = 4096;

}  // namespace

Resolved resolve_blocking(const std::string& host) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (const int code = getaddrinfo(host.c_str(), nullptr, &hints, &list); code != 0) {
    // The first text is libuv's, like those of the other connection errors.
    return std::unexpected(code == EAI_NONAME ? "unknown node or service" : gai_strerror(code));
  }
  std::vector<sockaddr_storage> addresses;
  // `localhost` means 127.0.0.1 to etcd, so IPv4 comes first.
  for (const int family : {AF_INET, AF_INET6}) {
    for (const addrinfo* info = list; info != nullptr; info = info->ai_next) {
      if (info->ai_family != family || info->ai_addrlen > sizeof(sockaddr_storage)) continue;
      std::memcpy(&addresses.emplace_back(), info->ai_addr, info->ai_addrlen);
    }
  }
  freeaddrinfo(list);
  if (addresses.empty()) return std::unexpected("no address found");
  return addresses;
}

std::string ip_text(const sockaddr_storage& address) {
  std::array<char, NI_MAXHOST> text{};
  getnameinfo(reinterpret_cast<const sockaddr*>(&address), sizeof address, text.data(), text.size(),
              nullptr, 0, NI_NUMERICHOST);
  return text.data();
}

struct Resolver::Mailbox {
  std::mutex mutex;
  Resolver* resolver = nullptr;  // null: destroyed; changed only on the loop's thread
};

Resolver::Resolver(Loop& loop, Lookup lookup)
    : loop_(loop), lookup_(std::move(lookup)), mailbox_(std::make_shared<Mailbox>()) {
  mailbox_->resolver = this;
}

Resolver::~Resolver() {
  const std::lock_guard lock(mailbox_->mutex);
  mailbox_->resolver = nullptr;
}

void Resolver::resolve(const std::string& host, std::weak_ptr<void> owner, Done done) {
  const Micros now = Loop::clock().monotonic;
  if (names_.size() >= kResolvedNamesMax && !names_.contains(host)) {
    const auto oldest = std::ranges::min_element(names_, {}, [](const auto& each) {
      return std::pair(each.second.running, each.second.started);
    });
    if (!oldest->second.running) names_.erase(oldest);
  }
  Name& name = names_[host];
  if (!std::exchange(name.running, true)) {
    name.started = now;
    try {
      start(host);
    } catch (const std::system_error& error) {
      name.running = false;
      if (!name.last_good.empty()) return done(name.last_good);
      return done(std::unexpected("cannot start a name lookup: " + error.code().message()));
    }
  }
  const bool is_slow = name.was_slow || now - name.started >= kSlowLookup;
  if (is_slow && !name.last_good.empty()) return done(name.last_good);
  std::erase_if(name.waiters, [](const Waiter& waiter) { return waiter.owner.expired(); });
  name.waiters.push_back({std::move(owner), std::move(done)});
}

void Resolver::start(const std::string& host) {
  std::thread([host, lookup = lookup_, mailbox = mailbox_] {
    Resolved result = lookup(host);
    const std::lock_guard lock(mailbox->mutex);
    if (mailbox->resolver == nullptr) return;
    mailbox->resolver->loop_.post([host, mailbox, result = std::move(result)] {
      if (mailbox->resolver != nullptr) mailbox->resolver->finish(host, result);
    });
  }).detach();
}

void Resolver::finish(const std::string& host, const Resolved& result) {
  Name& name = names_[host];
  name.running = false;
  name.was_slow = Loop::clock().monotonic - name.started >= kSlowLookup;
  if (result) name.last_good = *result;
  const Resolved usable = name.last_good.empty() ? result : name.last_good;
  for (const Waiter& waiter : std::exchange(name.waiters, {})) {
    if (const auto alive = waiter.owner.lock()) waiter.done(usable);
  }
}

}  // namespace capstan::net
