/* libcurl links LDAP, Kerberos and SSH, so only a node with an S3 store loads it. */
#define CURL_DISABLE_TYPECHECK
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>

#include "shim.h"

#define ENTRIES(ENTRY)                                                                             \
    ENTRY(global_init) ENTRY(easy_init) ENTRY(easy_cleanup) ENTRY(easy_strerror)                   \
    ENTRY(easy_setopt) ENTRY(slist_append) ENTRY(slist_free_all) ENTRY(multi_init)                 \
    ENTRY(multi_cleanup) ENTRY(multi_setopt) ENTRY(multi_add_handle) ENTRY(multi_remove_handle)    \
    ENTRY(multi_perform) ENTRY(multi_poll) ENTRY(multi_wakeup) ENTRY(multi_info_read)

#define DECLARE(name) __typeof__(curl_##name) *name;
static struct {
    ENTRIES(DECLARE)
} curl;

static char error[256];

static void load(void) {
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
    if (!library) {
        snprintf(error, sizeof error, "%s", dlerror());
        return;
    }
#define FIND(name)                                                   \
    if (!(*(void **)&curl.name = dlsym(library, "curl_" #name))) {   \
        snprintf(error, sizeof error, "libcurl has no curl_" #name); \
        return;                                                      \
    }
    ENTRIES(FIND)
    CURLcode code = curl.global_init(CURL_GLOBAL_DEFAULT);
    if (code != CURLE_OK) snprintf(error, sizeof error, "libcurl: %s", curl.easy_strerror(code));
}

const char *ccurl_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return error[0] ? error : NULL;
}

void *ccurl_easy_init(void) { return curl.easy_init(); }

void ccurl_easy_cleanup(void *easy) { curl.easy_cleanup(easy); }

const char *ccurl_easy_strerror(CURLcode code) { return curl.easy_strerror(code); }

CURLcode ccurl_set_long(void *easy, CURLoption option, long value) {
    return curl.easy_setopt(easy, option, value);
}

CURLcode ccurl_set_size(void *easy, CURLoption option, curl_off_t value) {
    return curl.easy_setopt(easy, option, value);
}

CURLcode ccurl_set_text(void *easy, CURLoption option, const char *value) {
    return curl.easy_setopt(easy, option, value);
}

CURLcode ccurl_set_pointer(void *easy, CURLoption option, const void *value) {
    return curl.easy_setopt(easy, option, value);
}

CURLcode ccurl_set_callback(void *easy, CURLoption option, curl_write_callback value) {
    return curl.easy_setopt(easy, option, value);
}

struct curl_slist *ccurl_slist_append(struct curl_slist *list, const char *line) {
    return curl.slist_append(list, line);
}

void ccurl_slist_free_all(struct curl_slist *list) { curl.slist_free_all(list); }

void *ccurl_multi_init(long connections) {
    void *multi = curl.multi_init();
    if (!multi) return NULL;
    curl.multi_setopt(multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, connections);
    curl.multi_setopt(multi, CURLMOPT_MAXCONNECTS, connections);
    return multi;
}

void ccurl_multi_cleanup(void *multi) { curl.multi_cleanup(multi); }

CURLMcode ccurl_multi_add_handle(void *multi, void *easy) {
    return curl.multi_add_handle(multi, easy);
}

CURLMcode ccurl_multi_remove_handle(void *multi, void *easy) {
    return curl.multi_remove_handle(multi, easy);
}

CURLMcode ccurl_multi_perform(void *multi) {
    int running;
    return curl.multi_perform(multi, &running);
}

CURLMcode ccurl_multi_poll(void *multi, int milliseconds) {
    return curl.multi_poll(multi, NULL, 0, milliseconds, NULL);
}

CURLMcode ccurl_multi_wakeup(void *multi) { return curl.multi_wakeup(multi); }

void *ccurl_multi_next_done(void *multi, CURLcode *result) {
    int left;
    for (CURLMsg *message; (message = curl.multi_info_read(multi, &left));) {
        if (message->msg != CURLMSG_DONE) continue;
        *result = message->data.result;
        return message->easy_handle;
    }
    return NULL;
}
