#include <dlfcn.h>

#include "shim.h"

/* 1.2.840.113554.1.2.2 and 1.3.6.1.5.5.2; the library exports no name for the second. */
static gss_OID_desc http_identifiers[] = {
    {9, "\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"},
    {6, "\x2b\x06\x01\x05\x05\x02"},
};
static gss_OID_set_desc http_mechanisms = {2, http_identifiers};

const char *ckerberos_load(ckerberos_library *library) {
    void *handle = dlopen("libgssapi_krb5.so.2", RTLD_NOW | RTLD_LOCAL);
    if (!handle) return dlerror();
#define FUNCTION(name) \
    if (!(*(void **)&library->name = dlsym(handle, #name))) return "it has no " #name;
    CKERBEROS_FUNCTIONS(FUNCTION)
#define VARIABLE(field, name)                                \
    __typeof__(library->field) *field = dlsym(handle, name); \
    if (!field) return "it has no " name;                    \
    library->field = *field;
    VARIABLE(mechanism, "gss_mech_krb5")
    VARIABLE(mechanisms, "gss_mech_set_krb5")
    VARIABLE(principal_name, "GSS_KRB5_NT_PRINCIPAL_NAME")
    VARIABLE(service_name, "GSS_C_NT_HOSTBASED_SERVICE")
    library->http_mechanisms = &http_mechanisms;
    return NULL;
}
