/* MIT's GSSAPI library, loaded at run time, so that only a process that uses Kerberos has it. */
#pragma once
#include <gssapi/gssapi_ext.h>
#include <krb5.h>

#define CKERBEROS_FUNCTIONS(ENTRY)                                                          \
    ENTRY(gss_accept_sec_context) ENTRY(gss_acquire_cred_from) ENTRY(gss_delete_sec_context) \
    ENTRY(gss_display_name) ENTRY(gss_display_status) ENTRY(gss_import_name)                 \
    ENTRY(gss_init_sec_context) ENTRY(gss_release_buffer) ENTRY(gss_release_cred)            \
    ENTRY(gss_release_name) ENTRY(gss_unwrap) ENTRY(gss_wrap) ENTRY(krb5_cc_destroy)         \
    ENTRY(krb5_cc_resolve) ENTRY(krb5_free_context) ENTRY(krb5_free_default_realm)           \
    ENTRY(krb5_get_default_realm) ENTRY(krb5_init_context) ENTRY(krb5_free_error_message)    \
    ENTRY(krb5_free_keytab_entry_contents) ENTRY(krb5_free_principal)                        \
    ENTRY(krb5_get_error_message) ENTRY(krb5_kt_add_entry) ENTRY(krb5_kt_close)              \
    ENTRY(krb5_kt_default) ENTRY(krb5_kt_end_seq_get) ENTRY(krb5_kt_next_entry)              \
    ENTRY(krb5_kt_resolve) ENTRY(krb5_kt_start_seq_get) ENTRY(krb5_parse_name)               \
    ENTRY(krb5_principal_compare) ENTRY(gss_set_neg_mechs)

#define CKERBEROS_FIELD(name) __typeof__(name) *name;
typedef struct {
    CKERBEROS_FUNCTIONS(CKERBEROS_FIELD)
    /* Kerberos 5, alone and as a set; then the types of the names user@REALM and service@host. */
    gss_OID mechanism;
    gss_OID_set mechanisms;
    gss_OID principal_name;
    gss_OID service_name;
    /* Kerberos 5 and SPNEGO, in which HTTP clients wrap it. */
    gss_OID_set http_mechanisms;
} ckerberos_library;

/* Fills in the library and returns NULL, or returns the reason why it cannot be loaded. */
const char *ckerberos_load(ckerberos_library *library);
