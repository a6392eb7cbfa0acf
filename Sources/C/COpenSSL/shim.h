/* OpenSSL's macros as functions, and the BIO through which a connection's bytes go. */
#pragma once
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/provider.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>

/* Encrypted bytes on their way: read by the library from `in`, written by it to `out`. Neither
 * grows; the owner refills and empties them. */
struct chronik_tls_wire {
    const unsigned char *in;
    size_t in_count;
    unsigned char *out;
    size_t out_count;
    size_t out_capacity;
};

static int chronik_tls_bio_read(BIO *bio, char *into, size_t wanted, size_t *done)
{
    struct chronik_tls_wire *wire = (struct chronik_tls_wire *)BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *done = 0;
    if (wire->in_count == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    size_t count = wanted < wire->in_count ? wanted : wire->in_count;
    memcpy(into, wire->in, count);
    wire->in += count;
    wire->in_count -= count;
    *done = count;
    return 1;
}

static int chronik_tls_bio_write(BIO *bio, const char *from, size_t given, size_t *done)
{
    struct chronik_tls_wire *wire = (struct chronik_tls_wire *)BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    size_t room = wire->out_capacity - wire->out_count;
    size_t count = given < room ? given : room;
    *done = count;
    if (count == 0) {
        BIO_set_retry_write(bio);
        return 0;
    }
    memcpy(wire->out + wire->out_count, from, count);
    wire->out_count += count;
    return 1;
}

static long chronik_tls_bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

static inline BIO_METHOD *chronik_tls_bio_method(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK | BIO_get_new_index(), "chronik");
    if (method == NULL) return NULL;
    BIO_meth_set_read_ex(method, chronik_tls_bio_read);
    BIO_meth_set_write_ex(method, chronik_tls_bio_write);
    BIO_meth_set_ctrl(method, chronik_tls_bio_control);
    return method;
}

/* A connection over `wire`, or NULL. */
static inline SSL *chronik_tls_connection(
    SSL_CTX *context, const BIO_METHOD *method, struct chronik_tls_wire *wire)
{
    SSL *ssl = SSL_new(context);
    BIO *bio = BIO_new(method);
    if (ssl == NULL || bio == NULL) {
        SSL_free(ssl);
        BIO_free(bio);
        return NULL;
    }
    BIO_set_data(bio, wire);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio);
    return ssl;
}

/* Never asks a terminal for the password of an encrypted key. */
static int chronik_tls_no_password(char *into, int size, int writing, void *data)
{
    (void)into;
    (void)size;
    (void)writing;
    (void)data;
    return -1;
}

/* `password` may be NULL. */
static inline EVP_PKEY *chronik_tls_read_key(BIO *from, const char *password)
{
    pem_password_cb *callback = password == NULL ? chronik_tls_no_password : NULL;
    return PEM_read_bio_PrivateKey(from, NULL, callback, (void *)password);
}

static inline X509 *chronik_tls_read_certificate(BIO *from)
{
    return PEM_read_bio_X509(from, NULL, chronik_tls_no_password, NULL);
}

/* In seconds since 1970; -1 if the time is malformed. */
static inline long long chronik_tls_seconds(const ASN1_TIME *time)
{
    ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
    int days = 0;
    int seconds = 0;
    int known = epoch != NULL && ASN1_TIME_diff(&days, &seconds, epoch, time) == 1;
    ASN1_TIME_free(epoch);
    return known ? days * 86400LL + seconds : -1;
}

static inline int chronik_tls_add_chain(SSL_CTX *context, X509 *certificate)
{
    return (int)SSL_CTX_add1_chain_cert(context, certificate);
}

typedef int (*chronik_tls_security_check)(
    const SSL *, const SSL_CTX *, int, int, int, void *, void *);

/* Lets our own chain be signed with SHA-1, as Java does: whether that suffices is for the peer to say.
 * All else goes to OpenSSL's check in `standard`. A peer's chain is verified by the security level. */
static int chronik_tls_check_security(
    const SSL *ssl, const SSL_CTX *context, int operation, int bits, int nid, void *other,
    void *standard)
{
    if (operation == SSL_SECOP_CA_MD && nid == NID_sha1) return 1;
    return ((chronik_tls_security_check)standard)(ssl, context, operation, bits, nid, other, NULL);
}

/* Nothing of a session is kept, so each connection verifies anew.
 * Every trusted certificate is an anchor, whether it is a root or an intermediate. */
static inline SSL_CTX *chronik_tls_context(int oldest_version, int newest_version)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context == NULL) return NULL;
    if (SSL_CTX_set_min_proto_version(context, oldest_version) != 1
        || SSL_CTX_set_max_proto_version(context, newest_version) != 1
        || SSL_CTX_set_num_tickets(context, 0) != 1
        || X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_PARTIAL_CHAIN) != 1) {
        SSL_CTX_free(context);
        return NULL;
    }
    SSL_CTX_set0_security_ex_data(context, (void *)SSL_CTX_get_security_callback(context));
    SSL_CTX_set_security_callback(context, chronik_tls_check_security);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(
        context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_mode(
        context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    return context;
}

/* For many connections, most of them idle: OpenSSL keeps no buffer while one is idle. The server
 * chooses the cipher, but ChaCha20 for a client that prefers it, as one without AES hardware does. */
static inline void chronik_tls_serve_clients(SSL_CTX *context, long max_chain_bytes)
{
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    SSL_CTX_set_max_cert_list(context, max_chain_bytes);
}

/* While further records follow, OpenSSL need not free and allocate its buffers for each. This
 * spares SSL_free_buffers, which some versions allow while a buffer is in use. */
static inline void chronik_tls_expect_more(SSL *ssl, int more)
{
    if (more) {
        SSL_clear_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    } else {
        SSL_set_mode(ssl, SSL_CTX_get_mode(SSL_get_SSL_CTX(ssl)) & SSL_MODE_RELEASE_BUFFERS);
    }
}

/* Verifies the context's own chain against its own authorities, as a peer would. Returns X509_V_OK
 * or the error. */
static inline int chronik_tls_verify_own_chain(SSL_CTX *context, int purpose, long long now)
{
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(context, &chain);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    int result = X509_V_ERR_OUT_OF_MEM;
    if (check != NULL
        && X509_STORE_CTX_init(
               check, SSL_CTX_get_cert_store(context), SSL_CTX_get0_certificate(context), chain)
            == 1) {
        X509_STORE_CTX_set_purpose(check, purpose);
        X509_STORE_CTX_set_time(check, 0, (time_t)now);
        X509_VERIFY_PARAM_set_auth_level(
            X509_STORE_CTX_get0_param(check), SSL_CTX_get_security_level(context));
        result = X509_verify_cert(check) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(check);
    }
    X509_STORE_CTX_free(check);
    return result;
}

static inline int chronik_tls_is_end_of_pem(unsigned long code)
{
    return ERR_GET_LIB(code) == ERR_LIB_PEM && ERR_GET_REASON(code) == PEM_R_NO_START_LINE;
}

static inline int chronik_tls_name_count(const GENERAL_NAMES *names)
{
    return sk_GENERAL_NAME_num(names);
}

static inline const GENERAL_NAME *chronik_tls_name(const GENERAL_NAMES *names, int place)
{
    return sk_GENERAL_NAME_value(names, place);
}

/* The text of a DNS name, or NULL; its length in `count`. */
static inline const unsigned char *chronik_tls_dns_name(const GENERAL_NAME *name, int *count)
{
    if (name->type != GEN_DNS) return NULL;
    *count = ASN1_STRING_length(name->d.dNSName);
    return ASN1_STRING_get0_data(name->d.dNSName);
}

/* The bytes of an address, or NULL; their number in `count`. */
static inline const unsigned char *chronik_tls_address(const GENERAL_NAME *name, int *count)
{
    if (name->type != GEN_IPADD) return NULL;
    *count = ASN1_STRING_length(name->d.iPAddress);
    return ASN1_STRING_get0_data(name->d.iPAddress);
}
