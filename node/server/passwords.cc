#include "node/server/passwords.h"

#include <crypt.h>
#include <sodium.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/password.h"
#include "net/io/uv_loop.h"

namespace capstan::node {
namespace {

constexpr std::size_t kRememberedMax = 65'536;

std::string hashed(const std::string& password) {
  std::string out(crypto_pwhash_STRBYTES, '\0');
  const int failed =
      crypto_pwhash_str(out.data(), password.data(), password.size(),
                        crypto_pwhash_OPSLIMIT_INTERACTIVE, crypto_pwhash_MEMLIMIT_INTERACTIVE);
  if (failed != 0) return {};
  out.resize(out.find('\0'));
  return out;
}

bool matches_bcrypt_hash(const std::string& password, std::string hash) {
  constexpr std::size_t kSignificantBytes = 72;
  if (password.contains('\0')) return false;  // crypt_r would ignore the rest
  hash[2] = 'b';  // Go computes every variant as $2b$; libxcrypt's $2a$ differs for some bytes
  const auto data = std::make_unique<crypt_data>();
  const char* computed =
      crypt_r(password.substr(0, kSignificantBytes).c_str(), hash.c_str(), data.get());
  return computed != nullptr && std::string_view(computed).size() == hash.size() &&
         sodium_memcmp(computed, hash.data(), hash.size()) == 0;
}

bool matches_hash(const std::string& password, const std::string& hash) {
  if (is_supported_bcrypt_hash(hash)) return matches_bcrypt_hash(password, hash);
  return crypto_pwhash_str_verify(hash.c_str(), password.data(), password.size()) == 0;
}

// A password that was set from a file lacks the file's marks, but a client that reads the same
// file can send them.
bool is_valid_login(const std::string& password, const std::string& hash) {
  const Password stripped = Password::from_line(password);
  return matches_hash(password, hash) ||
         (stripped.text() != password && matches_hash(stripped.text(), hash));
}

}  // namespace

// "$2a$10$", then 22 characters of salt and 31 of digest.
bool is_supported_bcrypt_hash(std::string_view hash) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const auto is_encoded = [&](char c) {
    return is_digit(c) || c == '.' || c == '/' || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z');
  };
  if (hash.size() != 60 || !is_digit(hash[4]) || !is_digit(hash[5]) || hash[6] != '$') return false;
  const int cost = (hash[4] - '0') * 10 + (hash[5] - '0');
  return (hash.starts_with("$2a$") || hash.starts_with("$2b$") || hash.starts_with("$2y$")) &&
         cost >= kBcryptCostMin && cost <= kBcryptCostMax &&
         std::ranges::all_of(hash.substr(7), is_encoded);
}

struct Passwords::State {
  explicit State(net::Loop& on) : loop(on) {
    CAPSTAN_ASSERT(sodium_init() >= 0);
    randombytes_buf(key.data(), key.size());
  }

  using Work = std::move_only_function<std::move_only_function<void()>()>;  // gives what follows

  void run(const std::stop_token& stop) {
    std::unique_lock lock(mutex);
    while (wakes.wait(lock, stop, [this] { return !waiting.empty(); }) && !stop.stop_requested()) {
      Work work = std::move(waiting.front());
      waiting.pop_front();
      lock.unlock();
      loop.post([alive = std::weak_ptr(life), then = work()]() mutable {
        if (alive.lock()) then();
      });
      lock.lock();
    }
  }

  bool give(Work work) {
    {
      const std::scoped_lock lock(mutex);
      if (waiting.size() >= kWaitingMax) return false;
      waiting.push_back(std::move(work));
    }
    if (!thread.joinable()) thread = std::jthread(std::bind_front(&State::run, this));
    wakes.notify_one();
    return true;
  }

  std::string note_of(const std::string& password, const std::string& hash) const {
    std::string note(32, '\0');
    const std::string both = hash + '\0' + password;
    const int failed = crypto_generichash(
        reinterpret_cast<unsigned char*>(note.data()), note.size(),
        reinterpret_cast<const unsigned char*>(both.data()), both.size(), key.data(), key.size());
    CAPSTAN_ASSERT(failed == 0);
    return note;
  }

  net::Loop& loop;
  std::array<unsigned char, crypto_generichash_KEYBYTES> key{};
  std::unordered_set<std::string> verified;               // loop thread only
  std::shared_ptr<char> life = std::make_shared<char>();  // likewise
  // The callers of each check in progress, by note_of(). Loop thread only.
  std::unordered_map<std::string, std::vector<std::move_only_function<void(bool)>>> checking;

  std::mutex mutex;
  std::condition_variable_any wakes;
  std::deque<Work> waiting;
  std::jthread thread;  // last, so that it is joined before the other members are destroyed
};

Passwords::Passwords(net::Loop& loop) : state_(std::make_shared<State>(loop)) {}

Passwords::~Passwords() = default;

std::string Passwords::random_key(std::size_t bytes) {
  std::string key(bytes, '\0');
  randombytes_buf(key.data(), key.size());
  return key;
}

bool Passwords::hash(std::string password, std::move_only_function<void(std::string)> done) {
  return state_->give([password = std::move(password), done = std::move(done)]() mutable {
    return [hash = hashed(password), done = std::move(done)]() mutable { done(std::move(hash)); };
  });
}

bool Passwords::verify(std::string password, std::string hash,
                       std::move_only_function<void(bool)> done) {
  std::string note = state_->note_of(password, hash);
  if (state_->verified.contains(note)) {
    done(true);
    return true;
  }
  auto check = [state = state_.get(), note, password = std::move(password),
                hash = std::move(hash)]() mutable {
    const bool good = is_valid_login(password, hash);
    return [state, good, note = std::move(note)]() mutable {
      const auto callers = state->checking.extract(note);
      if (good) {
        if (state->verified.size() >= kRememberedMax) state->verified.clear();
        state->verified.insert(std::move(note));
      }
      for (auto& tell : callers.mapped()) tell(good);
    };
  };
  // The connections of a pool log in together, and share one check.
  if (!state_->checking.contains(note) && !state_->give(std::move(check))) return false;
  state_->checking[std::move(note)].push_back(std::move(done));
  return true;
}

}  // namespace capstan::node
