#include "net/io/tls_context.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <fstream>
#include <ranges>
#include <system_error>
#include <utility>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "net/io/tls_internal.h"

namespace capstan::net {

namespace {

constexpr const char* kCiphers = "ECDHE+AESGCM:ECDHE+CHACHA20";  // of TLS 1.2
constexpr std::size_t kRevocationFileBytesMax = std::size_t{64} << 20;

std::string named(const TlsFile& file) { return file.flag + '=' + file.path; }

std::unexpected<Error> unfit(const TlsFile& file, const std::string& what) {
  ERR_clear_error();
  return fail(ErrorCode::kInvalid, named(file) + ' ' + what);
}

Result<std::string> read(const TlsFile& file, std::size_t bytes_max = kTlsFileBytesMax) {
  if (!file.text.empty()) return file.text;
  errno = 0;
  std::ifstream in(file.path, std::ios::binary);
  std::string text(bytes_max + 1, '\0');
  if (in) in.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (in.bad() || (!in && in.gcount() == 0 && errno != 0)) {
    return unfit(file, "cannot be read: " + std::generic_category().message(errno) + ".");
  }
  text.resize(static_cast<std::size_t>(in.gcount()));
  if (text.size() > bytes_max) return unfit(file, "is too large to be a PEM file.");
  return text;
}

BioPtr reader(const std::string& text) {
  return BioPtr(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// Every certificate of a file, at least one.
Result<std::vector<CertificatePtr>> certificates(const TlsFile& file) {
  const Result<std::string> text = read(file);
  if (!text) return std::unexpected(text.error());
  const BioPtr in = reader(*text);
  std::vector<CertificatePtr> out;
  while (X509* one = PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)) out.emplace_back(one);
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  if (out.empty() && at_end) {
    return unfit(file, "contains no certificate; expected a PEM file with BEGIN CERTIFICATE.");
  }
  if (!at_end) return unfit(file, "contains a certificate that cannot be decoded.");
  ERR_clear_error();
  return out;
}

Result<KeyPtr> private_key(const TlsFile& file) {
  const Result<std::string> text = read(file);
  if (!text) return std::unexpected(text.error());
  const BioPtr in = reader(*text);
  bool encrypted = false;
  const auto nobody_to_ask = [](char*, int, int, void* asked) {
    *static_cast<bool*>(asked) = true;
    return -1;
  };
  KeyPtr key(PEM_read_bio_PrivateKey(in.get(), nullptr, nobody_to_ask, &encrypted));
  if (encrypted) {
    return unfit(
        file, "is encrypted, which is not supported; decrypt it: openssl pkey -in FILE -out NEW.");
  }
  if (!key)
    return unfit(file, "contains no private key; expected a PEM file with BEGIN PRIVATE KEY.");
  return key;
}

std::string text_of(const ASN1_TIME* time) {
  std::tm broken{};
  std::array<char, 32> text{};
  if (ASN1_TIME_to_tm(time, &broken) != 1) return "an unknown date";
  std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M:%S UTC", &broken);
  return text.data();
}

bool has_expired(const X509* certificate) {
  return X509_cmp_current_time(X509_get0_notAfter(certificate)) < 0;
}

bool is_premature(const X509* certificate) {
  return X509_cmp_current_time(X509_get0_notBefore(certificate)) > 0;
}

bool is_valid(const X509* certificate) {
  return !has_expired(certificate) && !is_premature(certificate);
}

// Whether a valid CA of `authority` or of the system has issued the certificate.
bool has_trusted_issuer(X509* certificate, const TlsFile& authority) {
  if (!authority.path.empty()) {
    const auto issues = [&](const CertificatePtr& each) {
      return X509_check_issued(each.get(), certificate) == X509_V_OK && is_valid(each.get());
    };
    const Result<std::vector<CertificatePtr>> trusted = certificates(authority);
    if (trusted && std::ranges::any_of(*trusted, issues)) return true;
  }
  const std::unique_ptr<X509_STORE, Releases<X509_STORE_free>> store(X509_STORE_new());
  const std::unique_ptr<X509_STORE_CTX, Releases<X509_STORE_CTX_free>> search(X509_STORE_CTX_new());
  CAPSTAN_ASSERT(store && search);
  X509_STORE_set_default_paths(store.get());
  X509* found = nullptr;
  if (X509_STORE_CTX_init(search.get(), store.get(), certificate, nullptr) == 1)
    X509_STORE_CTX_get1_issuer(&found, search.get(), certificate);
  ERR_clear_error();
  const CertificatePtr issuer(found);
  return issuer && is_valid(issuer.get());
}

// The leaf and the intermediates that a peer needs to verify it. A chain file can also hold a root,
// an old copy of a renewed intermediate, or the expired cross-signature of a trusted CA.
std::vector<X509*> verification_path(const std::vector<CertificatePtr>& chain,
                                     const TlsFile& authority) {
  std::vector<X509*> path{chain.front().get()};
  for (;;) {
    X509* issuer = nullptr;
    for (const CertificatePtr& each : chain) {
      if (X509_check_issued(each.get(), path.back()) != X509_V_OK) continue;
      if (issuer == nullptr || !is_valid(issuer)) issuer = each.get();
    }
    if (issuer == nullptr || std::ranges::count(path, issuer) > 0 ||
        X509_check_issued(issuer, issuer) == X509_V_OK) {
      return path;
    }
    const auto is_anchor = [&](X509* each) { return has_trusted_issuer(each, authority); };
    if (!is_valid(issuer) && std::ranges::any_of(path, is_anchor)) return path;
    path.push_back(issuer);
  }
}

Status use_pair(SSL_CTX* ssl, const TlsFile& certificate, const TlsFile& key_file,
                const TlsFile& authority) {
  Result<std::vector<CertificatePtr>> chain = certificates(certificate);
  if (!chain) return std::unexpected(chain.error());
  Result<KeyPtr> key = private_key(key_file);
  if (!key) return std::unexpected(key.error());
  X509* const own = chain->front().get();
  // A peer can trust a CA that this node does not know. An expired certificate above the leaf's
  // issuer therefore does not prevent the start. expiries_of() reports it.
  const std::vector<X509*> path = verification_path(*chain, authority);
  for (const X509* each : path | std::views::take(2)) {
    const std::string subject = each == own ? "" : "contains an intermediate certificate that ";
    if (has_expired(each)) {
      return unfit(certificate,
                   subject + "expired on " + text_of(X509_get0_notAfter(each)) + "; renew it.");
    }
    if (is_premature(each)) {
      return unfit(certificate, subject + "is not valid before " +
                                    text_of(X509_get0_notBefore(each)) +
                                    "; check the system clock.");
    }
  }
  if (X509_check_private_key(own, key->get()) != 1) {
    return unfit(key_file, "does not match the certificate in " + named(certificate) +
                               "; use a matching certificate and key.");
  }
  if (SSL_CTX_use_certificate(ssl, own) != 1) {
    return unfit(certificate, "was rejected: " + openssl_text() + ".");
  }
  if (SSL_CTX_use_PrivateKey(ssl, key->get()) != 1) {
    return unfit(key_file, "was rejected: " + openssl_text() + ".");
  }
  for (std::size_t i = 1; i < chain->size(); ++i) {
    if (SSL_CTX_add1_chain_cert(ssl, (*chain)[i].get()) != 1) {
      return unfit(certificate, "was rejected: " + openssl_text() + ".");
    }
  }
  return {};
}

Status use_authority(SSL_CTX* ssl, const TlsFile& file) {
  Result<std::vector<CertificatePtr>> list = certificates(file);
  if (!list) return std::unexpected(list.error());
  X509_STORE* const store = SSL_CTX_get_cert_store(ssl);
  // Whatever stands in the file is trusted, an authority in the middle of a chain as well (as
  // etcd).
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  for (const CertificatePtr& one : *list) {
    if (X509_STORE_add_cert(store, one.get()) != 1 || SSL_CTX_add_client_CA(ssl, one.get()) != 1) {
      return unfit(file, "was rejected: " + openssl_text() + ".");
    }
  }
  return {};
}

// A port's choice among what is offered, in the port's order.
int choose_protocol(SSL*, const unsigned char** out, unsigned char* out_bytes,
                    const unsigned char* offered, unsigned offered_bytes, void* options) noexcept {
  const TlsOptions& with = *static_cast<const TlsOptions*>(options);
  std::vector<std::string_view> accepted(with.protocols.begin(), with.protocols.end());
  accepted.insert(accepted.end(), with.listener_protocols.begin(), with.listener_protocols.end());
  for (const std::string_view ours : accepted) {
    for (unsigned at = 0; at < offered_bytes; at += 1u + offered[at]) {
      const std::string_view theirs(reinterpret_cast<const char*>(offered + at + 1), offered[at]);
      if (theirs != ours) continue;
      *out = offered + at + 1;
      *out_bytes = offered[at];
      return SSL_TLSEXT_ERR_OK;
    }
  }
  return SSL_TLSEXT_ERR_ALERT_FATAL;
}

Status use_policy(SSL_CTX* ssl, const TlsPolicy& policy) {
  const auto number = [](TlsVersion version) {
    return version == TlsVersion::k12 ? TLS1_2_VERSION : TLS1_3_VERSION;
  };
  CAPSTAN_ASSERT(SSL_CTX_set_min_proto_version(ssl, number(policy.version_min)) == 1);
  CAPSTAN_ASSERT(SSL_CTX_set_max_proto_version(ssl, number(policy.version_max)) == 1);
  const std::string older = openssl_cipher_list(policy.cipher_suites, CipherSuiteKind::kTls12);
  const std::string newer = openssl_cipher_list(policy.cipher_suites, CipherSuiteKind::kTls13);
  if (SSL_CTX_set_cipher_list(ssl, older.empty() ? kCiphers : older.c_str()) != 1 ||
      (!newer.empty() && SSL_CTX_set_ciphersuites(ssl, newer.c_str()) != 1)) {
    return fail(ErrorCode::kInvalid, "--cipher-suites was rejected: " + openssl_text() + ".");
  }
  return {};
}

// `options` must outlive what is made.
Result<SslContextPtr> make(const TlsOptions& options, const TlsFile& certificate,
                           const TlsFile& key) {
  SslContextPtr made(SSL_CTX_new(TLS_method()));
  SSL_CTX* const ssl = made.get();
  CAPSTAN_ASSERT(ssl != nullptr);
  if (Status ok = use_policy(ssl, options.policy); !ok) return std::unexpected(ok.error());
  SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET |
                               SSL_OP_CIPHER_SERVER_PREFERENCE);
  SSL_CTX_set_num_tickets(ssl, 0);
  SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);  // idle connections hold no buffers
  // We show what our file holds. OpenSSL would look for more among the authorities, from disk and
  // at each handshake.
  SSL_CTX_set_mode(ssl, SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_max_cert_list(ssl, static_cast<long>(kTlsCertificatesBytesMax));
  if (!certificate.path.empty()) {
    const Status ok = use_pair(ssl, certificate, key, options.authority);
    if (!ok) return std::unexpected(ok.error());
  }
  if (!options.authority.path.empty()) {
    if (Status ok = use_authority(ssl, options.authority); !ok) return std::unexpected(ok.error());
  } else {
    SSL_CTX_set_default_verify_paths(ssl);
  }
  if (!options.protocols.empty()) {
    SSL_CTX_set_alpn_select_cb(ssl, choose_protocol, const_cast<TlsOptions*>(&options));
    std::string offer;
    for (const std::string& one : options.protocols) offer += static_cast<char>(one.size()) + one;
    CAPSTAN_ASSERT(SSL_CTX_set_alpn_protos(ssl,
                                           reinterpret_cast<const unsigned char*>(offer.data()),
                                           static_cast<unsigned>(offer.size())) == 0);
  }
  ERR_clear_error();
  return made;
}

Micros wall_time_of(const ASN1_TIME* time) {
  std::tm broken{};
  return ASN1_TIME_to_tm(time, &broken) == 1 ? timegm(&broken) * kSecond : 0;
}

std::vector<CertificateExpiry> expiries_of(const TlsOptions& options) {
  std::vector<CertificateExpiry> all;
  for (const TlsFile* file :
       {&options.certificate, &options.client_certificate, &options.authority}) {
    if (file->path.empty() || !file->text.empty()) continue;
    const Result<std::vector<CertificatePtr>> list = certificates(*file);
    if (!list) continue;  // it was replaced meanwhile, and will be read again
    std::vector<X509*> needed;
    if (file != &options.authority) needed = verification_path(*list, options.authority);
    const auto first = std::ranges::min_element(*list, {}, [&](const CertificatePtr& each) {
      const bool is_spare = std::ranges::count(needed, each.get()) == 0;
      return std::pair(is_spare && has_expired(each.get()),
                       wall_time_of(X509_get0_notAfter(each.get())));
    });
    const ASN1_TIME* end = X509_get0_notAfter(first->get());
    all.push_back({file->flag, wall_time_of(end), text_of(end)});
  }
  return all;
}

Result<SslContexts> make_contexts(const TlsOptions& options) {
  Result<SslContextPtr> server = make(options, options.certificate, options.key);
  if (!server) return std::unexpected(server.error());
  const bool same_pair = options.client_certificate.path.empty();
  if (same_pair && options.server_authority.path.empty()) {
    SSL_CTX_up_ref(server->get());
    SslContextPtr same(server->get());
    return SslContexts{*std::move(server), std::move(same), expiries_of(options)};
  }
  Result<SslContextPtr> client =
      same_pair ? make(options, options.certificate, options.key)
                : make(options, options.client_certificate, options.client_key);
  if (!client) return std::unexpected(client.error());
  if (!options.server_authority.path.empty()) {
    const Status trusted = use_authority(client->get(), options.server_authority);
    if (!trusted) return std::unexpected(trusted.error());
  }
  return SslContexts{*std::move(server), *std::move(client), expiries_of(options)};
}

FileMark mark_of(const TlsFile& file) {
  struct stat found{};
  if (file.path.empty() || !file.text.empty() || stat(file.path.c_str(), &found) != 0) return {};
  return std::tuple(found.st_dev, found.st_ino, found.st_size, found.st_mtim.tv_sec,
                    found.st_mtim.tv_nsec, found.st_ctim.tv_sec, found.st_ctim.tv_nsec);
}

FileMarks marks_of(const TlsOptions& options) {
  return {mark_of(options.certificate), mark_of(options.key),
          mark_of(options.authority),   mark_of(options.client_certificate),
          mark_of(options.client_key),  mark_of(options.server_authority)};
}

Revocations read_revocations(const TlsFile& file) {
  if (file.path.empty()) return {};
  const FileMark mark = mark_of(file);
  const auto size = static_cast<std::size_t>(mark ? std::get<2>(*mark) : 0);
  const Result<std::string> text = read(file, std::min(size, kRevocationFileBytesMax));
  if (!text) return {mark, {}, text.error().context};
  Result<std::set<std::string>> serials = revoked_serials(*text);
  if (!serials) return {mark, {}, named(file) + ' ' + serials.error().context};
  return {mark, *std::move(serials), {}};
}

}  // namespace

std::string openssl_text() {
  const unsigned long code = ERR_peek_error();
  ERR_clear_error();
  if (code == 0) return "unknown error";
  if (ERR_SYSTEM_ERROR(code)) return std::generic_category().message(ERR_GET_REASON(code));
  const char* reason = ERR_reason_error_string(code);
  return reason == nullptr ? "error " + std::to_string(code) : reason;
}

const Revocations& TlsContext::State::fresh_revocations() {
  // A failure may be transient, such as a lack of file descriptors.
  if (revocations.failure.empty() && revocations.mark == mark_of(options.revocations)) {
    return revocations;
  }
  const std::string before =
      std::exchange(revocations, read_revocations(options.revocations)).failure;
  if (!revocations.failure.empty() && revocations.failure != before) {
    trace(Level::kError, "tls_reload_failed",
          revocations.failure + " All certificates are rejected until the file is valid.");
  }
  return revocations;
}

const SslContexts& TlsContext::State::fresh() {
  const FileMarks now = marks_of(options);
  const bool changed = now != marks;
  // Unchanged files can become usable, for example when the certificate's validity begins.
  const auto time = std::chrono::steady_clock::now();
  if (!changed && (failure.empty() || time < retry_at)) return ssl;
  retry_at = time + std::chrono::seconds(1);
  marks = now;
  if (Result<SslContexts> made = make_contexts(options)) {
    ssl = std::move(*made);
    failure.clear();
    trace(Level::kInfo, "tls_reloaded", "new connections use the reloaded TLS files",
          {{"certificate", options.certificate.path}, {"authority", options.authority.path}});
  } else if (changed || failure != made.error().context) {
    failure = made.error().context;
    trace(Level::kError, "tls_reload_failed",
          made.error().context + " The previously loaded files remain in use.");
  }
  return ssl;
}

TlsContext::TlsContext(std::unique_ptr<State> state) : state_(std::move(state)) {}
TlsContext::~TlsContext() = default;

const TlsOptions& TlsContext::options() const { return state_->options; }

const std::vector<CertificateExpiry>& TlsContext::expiries() { return state_->fresh().expiries; }

void TlsContext::follow(const TlsContext& other) {
  state_->options = other.options();
  state_->marks.reset();
  state_->revocations = other.state_->revocations;
}

Result<std::shared_ptr<TlsContext>> TlsContext::load(TlsOptions options) {
  auto state = std::make_unique<State>();
  state->options = std::move(options);
  state->marks = marks_of(state->options);  // before they are read: a change in between is seen
  Result<SslContexts> made = make_contexts(state->options);
  if (!made) return std::unexpected(made.error());
  state->ssl = std::move(*made);
  state->revocations = read_revocations(state->options.revocations);
  if (!state->revocations.failure.empty()) {
    return fail(ErrorCode::kInvalid, state->revocations.failure);
  }
  return std::make_shared<TlsContext>(std::move(state));
}

}  // namespace capstan::net
