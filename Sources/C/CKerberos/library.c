#include <dlfcn.h>

#include "shim.h"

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
    return NULL;
}
