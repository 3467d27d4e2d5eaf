#include "net/io/tls_session.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/util/check.h"
#include "net/io/tls_internal.h"

namespace capstan::net {

struct TlsSession::State {
  std::shared_ptr<TlsContext> context;  // its options are named by `ssl`
  std::string host;  // of who is dialled
  SslPtr ssl;
  Stage stage = Stage::kHandshake;
  std::string why;
  bool refused = false;
  std::string names;  // whom a certificate is for that was not taken
  std::string rejection;  // why the CRL or the policy rules out a trusted certificate

  ByteView in;       // of the wire, not yet read; into kept, or into what was fed
  std::string kept;  // what of it had to be copied
  std::string out;   // for the wire

  void fail(int code);
  std::string clause();
  std::string certificate_clause(long verdict);
};

namespace {

// ---- OpenSSL's view of the wire: two buffers ----------------------------------------------------

TlsSession::State& state_of(BIO* bio) {
  return *static_cast<TlsSession::State*>(BIO_get_data(bio));
}

int bio_read(BIO* bio, char* to, int room) noexcept {
  ByteView& in = state_of(bio).in;
  BIO_clear_retry_flags(bio);
  if (in.empty()) {
    BIO_set_retry_read(bio);
    return -1;
  }
  const std::size_t size = std::min(in.size(), static_cast<std::size_t>(room));
  std::memcpy(to, in.data(), size);
  in.remove_prefix(size);
  return static_cast<int>(size);
}

int bio_write(BIO* bio, const char* bytes, int size) noexcept {
  BIO_clear_retry_flags(bio);
  state_of(bio).out.append(bytes, static_cast<std::size_t>(size));
  return size;
}

long bio_control(BIO*, int command, long, void*) noexcept {
  return command == BIO_CTRL_FLUSH ? 1 : 0;
}

BIO_METHOD* wire_method() {
  static BIO_METHOD* const shared = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "wire");
    CAPSTAN_ASSERT(made != nullptr);
    BIO_meth_set_read(made, bio_read);
    BIO_meth_set_write(made, bio_write);
    BIO_meth_set_ctrl(made, bio_control);
    return made;
  }();
  return shared;
}

// ---- Sentences ----------------------------------------------------------------------------------

// "n1.example, 10.0.0.1": whom a certificate is for.
std::string names_in(const X509* certificate) {
  const NamesPtr names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::string out;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()) && out.size() < 200; ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    std::string text;
    if (name->type == GEN_DNS) {
      const ASN1_STRING* dns = name->d.dNSName;
      text.assign(reinterpret_cast<const char*>(ASN1_STRING_get0_data(dns)),
                  static_cast<std::size_t>(ASN1_STRING_length(dns)));
      std::ranges::replace_if(text, [](char c) { return c <= ' ' || c > '~'; }, '?');
    } else if (name->type == GEN_IPADD) {
      const ASN1_OCTET_STRING* ip = name->d.iPAddress;
      const unsigned char* byte = ASN1_STRING_get0_data(ip);
      const int size = ASN1_STRING_length(ip);
      if (size == 4) {
        for (int b = 0; b < 4; ++b) text += (b == 0 ? "" : ".") + std::to_string(byte[b]);
      } else {
        text = "an IPv6 address";
      }
    }
    if (!text.empty()) out += (out.empty() ? "" : ", ") + text.substr(0, 100);
  }
  return out.empty() ? "no host name" : out;
}

// ---- Verification -------------------------------------------------------------------------------

// As Go reads certificates: names stand in the subject's alternative names only.
constexpr unsigned kHostFlags =
    X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS;

std::string common_name_of(const X509* shown) {
  const X509_NAME* subject = X509_get_subject_name(shown);
  int at = -1;  // the last common name is the most specific one, and the one that etcd uses
  for (int next = 0; (next = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) {
    at = next;
  }
  if (at < 0) return {};
  unsigned char* text = nullptr;
  const int size =
      ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
  if (size < 0) return {};
  std::string name(reinterpret_cast<const char*>(text), static_cast<std::size_t>(size));
  OPENSSL_free(text);
  return name;
}

bool covers_host(X509* certificate, std::string host) {
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  constexpr int kNotAnAddress = -2;
  const int matched = X509_check_ip_asc(certificate, host.c_str(), 0);
  if (matched != kNotAnAddress) return matched == 1;
  if (host.ends_with('.')) host.pop_back();
  // OpenSSL would match any subdomain of a name that begins with a dot.
  return !host.empty() && !host.starts_with('.') &&
         X509_check_host(certificate, host.data(), host.size(), kHostFlags, nullptr) == 1;
}

// Returns why the chain counts as revoked, or "".
std::string revocation_clause(TlsContext::State& context, const STACK_OF(X509) * presented) {
  const TlsFile& file = context.options.revocations;
  if (file.path.empty()) return {};
  const Revocations& revocations = context.fresh_revocations();
  if (!revocations.failure.empty()) return file.flag + '=' + file.path + " is unusable";
  for (int i = 0; i < sk_X509_num(presented); ++i) {
    const std::string serial(bytes_in(X509_get0_serialNumber(sk_X509_value(presented, i))));
    if (revocations.serials.contains(serial)) return "its certificate is revoked by " + file.flag;
  }
  return {};
}

// Returns why the policy does not allow the certificate, or "".
std::string allow_list_clause(const TlsPolicy& policy, X509* certificate) {
  if (!policy.allowed_common_names.empty()) {
    std::string name = common_name_of(certificate);
    if (std::ranges::count(policy.allowed_common_names, name) == 0) {
      std::ranges::replace_if(name, [](char c) { return c < ' ' || c > '~'; }, '?');
      return "its common name \"" + name.substr(0, 100) + "\" is not in " + policy.allowed_flag;
    }
  }
  const auto covered = [&](const std::string& host) { return covers_host(certificate, host); };
  if (policy.allowed_hosts.empty() || std::ranges::any_of(policy.allowed_hosts, covered)) return {};
  return "its certificate covers no host in " + policy.allowed_flag + "; it covers " +
         names_in(certificate);
}

// OpenSSL calls this for each error, and for each valid certificate from the root to the leaf.
int verify_certificate(int valid, X509_STORE_CTX* verification) noexcept {
  auto* ssl = static_cast<SSL*>(
      X509_STORE_CTX_get_ex_data(verification, SSL_get_ex_data_X509_STORE_CTX_idx()));
  TlsSession::State& state = state_of(SSL_get_rbio(ssl));
  X509* const leaf = X509_STORE_CTX_get0_cert(verification);
  if (valid != 1) {
    state.names = names_in(leaf);
    return valid;
  }
  if (X509_STORE_CTX_get_error_depth(verification) > 0) return 1;
  int error = X509_V_ERR_CERT_REVOKED;
  state.rejection =
      revocation_clause(state.context->state(), X509_STORE_CTX_get0_untrusted(verification));
  const TlsPolicy& policy = state.context->options().policy;
  if (state.rejection.empty() && (SSL_is_server(ssl) == 1 || policy.restricts_servers)) {
    error = X509_V_ERR_CERT_REJECTED;
    state.rejection = allow_list_clause(policy, leaf);
  }
  if (state.rejection.empty()) return 1;
  X509_STORE_CTX_set_error(verification, error);
  return 0;
}

// An alert that says what the other side thinks of our certificate.
bool is_about_certificates(int reason) {
  switch (reason) {
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_TLSV1_ALERT_ACCESS_DENIED:
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
      return true;
    default:
      return false;
  }
}

}  // namespace

std::string TlsSession::State::certificate_clause(long verdict) {
  if (!rejection.empty()) return rejection;
  const TlsOptions& options = context->options();
  const std::string text = X509_verify_cert_error_string(verdict);
  const std::string authority =
      options.authority.path.empty()
          ? "a system CA; specify its CA with " + options.authority.flag + "=FILE"
          : options.authority.flag + '=' + options.authority.path;
  switch (verdict) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return "its certificate is not valid for " + host + "; it covers " + names;
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return "its certificate has expired";
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return "its certificate is not valid yet";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
      if (options.server_authority.flag.empty() || !options.authority.path.empty()) {
        return "its certificate is not signed by " + authority;
      }
      return "its certificate is not signed by " + authority + " or " +
             options.server_authority.flag + "=FILE";
    default:
      return "its certificate failed verification: " + text;
  }
}

// Why the handshake or a record failed, from the error queue, which is emptied.
std::string TlsSession::State::clause() {
  const unsigned long code = ERR_peek_error();
  const int reason = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0;
  const std::string text = openssl_text();
  const TlsOptions& options = context->options();
  switch (reason) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      return certificate_clause(SSL_get_verify_result(ssl.get()));
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return "it presented no certificate, but one signed by " + options.authority.flag +
             " is required";
    case SSL_R_NO_APPLICATION_PROTOCOL:
    case SSL_R_TLSV1_ALERT_NO_APPLICATION_PROTOCOL:
      return "no common application protocol (ALPN); check the port number";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
      return "it requires a client certificate; set " + options.certificate.flag + " and " +
             options.key.flag;
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
      return options.certificate.path.empty()
                 ? "it does not trust the CA of the local certificate"
                 : "it does not trust the CA of " + options.certificate.flag + '=' +
                       options.certificate.path;
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
      return "it rejected " + options.certificate.flag +
             "; check that the certificate names the address of this host (" + text + ")";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
      return "its revocation list rejects the local certificate";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
      return "no common TLS version; check --tls-min-version and --tls-max-version";
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
      return "it rejected the handshake; the port may not use TLS, or may require a client "
             "certificate";
    default:
      return text;
  }
}

void TlsSession::State::fail(int code) {
  const int error = SSL_get_error(ssl.get(), code);
  if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) return;
  if (error == SSL_ERROR_ZERO_RETURN) {
    stage = Stage::kEnded;
    return;
  }
  refused = stage == Stage::kHandshake || is_about_certificates(ERR_GET_REASON(ERR_peek_error()));
  stage = Stage::kFailed;
  why = clause();
}

namespace {

// The state stays where it is for as long as its SSL.
std::unique_ptr<TlsSession::State> begin(std::shared_ptr<TlsContext> context, bool dials) {
  auto state = std::make_unique<TlsSession::State>();
  const SslContexts& contexts = context->state().fresh();
  state->ssl.reset(SSL_new(dials ? contexts.client.get() : contexts.server.get()));
  state->context = std::move(context);
  BIO* const bio = BIO_new(wire_method());
  CAPSTAN_ASSERT(state->ssl != nullptr);
  CAPSTAN_ASSERT(bio != nullptr);
  BIO_set_data(bio, state.get());
  BIO_set_init(bio, 1);
  SSL_set_bio(state->ssl.get(), bio, bio);
  return state;
}

}  // namespace

std::unique_ptr<TlsSession> TlsSession::accept(std::shared_ptr<TlsContext> context) {
  const TlsOptions& options = context->options();
  auto state = begin(std::move(context), false);
  SSL_set_accept_state(state->ssl.get());
  SSL_set_verify(state->ssl.get(),
                 options.demand_certificate ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
                                            : SSL_VERIFY_NONE,
                 verify_certificate);
  return std::make_unique<TlsSession>(std::move(state));
}

std::unique_ptr<TlsSession> TlsSession::connect(std::shared_ptr<TlsContext> context,
                                                const std::string& host) {
  const TlsOptions& options = context->options();
  auto state = begin(std::move(context), true);
  SSL* const ssl = state->ssl.get();
  state->host = host;
  SSL_set_connect_state(ssl);
  SSL_set_hostflags(ssl, kHostFlags);
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) != 1) {
    ERR_clear_error();
    // Neither certificates nor SNI have the trailing dot of an absolute name.
    const bool absolute = host.size() > 1 && host.ends_with('.');
    const std::string name = host.substr(0, host.size() - (absolute ? 1 : 0));
    SSL_set1_host(ssl, name.c_str());
    SSL_set_tlsext_host_name(ssl, name.c_str());
  }
  SSL_set_verify(ssl, options.verify ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, verify_certificate);
  return std::make_unique<TlsSession>(std::move(state));
}

TlsSession::TlsSession(std::unique_ptr<State> state) : state_(std::move(state)) {}
TlsSession::~TlsSession() = default;

// ---- Bytes --------------------------------------------------------------------------------------

void TlsSession::feed(ByteView wire) {
  State& s = *state_;
  if (s.in.empty()) {
    s.in = wire;
  } else {
    keep();
    s.kept.append(wire);
    s.in = s.kept;
  }
}

void TlsSession::keep() {
  State& s = *state_;
  s.kept = std::string(s.in);
  s.in = s.kept;
}

bool TlsSession::has_input() const { return !state_->in.empty(); }

TlsSession::Stage TlsSession::advance() {
  State& s = *state_;
  if (s.stage != Stage::kHandshake) return s.stage;
  ERR_clear_error();
  const int code = SSL_do_handshake(s.ssl.get());
  if (code == 1) {
    s.stage = Stage::kOpen;
  } else {
    s.fail(code);
  }
  return s.stage;
}

std::size_t TlsSession::read(char* to, std::size_t room) {
  State& s = *state_;
  CAPSTAN_ASSERT(room >= SSL3_RT_MAX_PLAIN_LENGTH);
  if (s.stage != Stage::kOpen) return 0;
  ERR_clear_error();
  std::size_t size = 0;
  const int code = SSL_read_ex(s.ssl.get(), to, room, &size);
  if (code != 1) s.fail(code);
  return code == 1 ? size : 0;
}

bool TlsSession::write(ByteView plain) {
  State& s = *state_;
  CAPSTAN_ASSERT(s.stage == Stage::kOpen || s.stage == Stage::kEnded);
  ERR_clear_error();
  std::size_t size = 0;
  const int code = SSL_write_ex(s.ssl.get(), plain.data(), plain.size(), &size);
  if (code != 1) s.fail(code);
  return code == 1;
}

void TlsSession::close() {
  ERR_clear_error();
  SSL_shutdown(state_->ssl.get());
  ERR_clear_error();
}

std::string TlsSession::take_wire() { return std::exchange(state_->out, {}); }

TlsSession::Stage TlsSession::stage() const { return state_->stage; }
const std::string& TlsSession::why() const { return state_->why; }
bool TlsSession::refused() const { return state_->refused; }

std::string TlsSession::certificate_name() const {
  const X509* shown = SSL_get0_peer_certificate(state_->ssl.get());
  return shown == nullptr ? std::string() : common_name_of(shown);
}

CertificateHosts TlsSession::certificate_hosts() const {
  CertificateHosts hosts;
  const X509* shown = SSL_get0_peer_certificate(state_->ssl.get());
  if (shown == nullptr) return hosts;
  const NamesPtr names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(shown, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type == GEN_DNS) hosts.names.emplace_back(bytes_in(name->d.dNSName));
    if (name->type == GEN_IPADD) hosts.has_addresses = true;
  }
  return hosts;
}

bool TlsSession::certificate_covers(const std::string& host) const {
  X509* shown = SSL_get0_peer_certificate(state_->ssl.get());
  return shown != nullptr && covers_host(shown, host);
}

std::string TlsSession::protocol() const {
  const unsigned char* at = nullptr;
  unsigned size = 0;
  SSL_get0_alpn_selected(state_->ssl.get(), &at, &size);
  return std::string(reinterpret_cast<const char*>(at), size);
}

}  // namespace capstan::net
