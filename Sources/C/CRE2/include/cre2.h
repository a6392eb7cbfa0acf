/* Matching with RE2. Texts are UTF-8 and need no terminator. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct cre2_pattern cre2_pattern;

typedef enum { CRE2_OK, CRE2_SYNTAX_ERROR, CRE2_TOO_LARGE } cre2_status;

/* Returns a pattern even if the text is invalid: check its status, and free it in any case.
   `max_memory` bounds the compiled program together with the matcher's caches. */
cre2_pattern *_Nonnull cre2_compile(const char *_Nonnull text, size_t count, int64_t max_memory,
                                    bool captures);
void cre2_free(cre2_pattern *_Nonnull pattern);

cre2_status cre2_status_of(const cre2_pattern *_Nonnull pattern);
/* RE2's description of the error; it lives as long as the pattern. */
const char *_Nonnull cre2_error(const cre2_pattern *_Nonnull pattern, size_t *_Nonnull count);
/* The number of instructions, which bounds the work per byte matched. */
int cre2_program_size(const cre2_pattern *_Nonnull pattern);

/* May be called from several threads at once. */
bool cre2_matches_whole(const cre2_pattern *_Nonnull pattern, const char *_Nonnull text,
                        size_t count);

int cre2_group_count(const cre2_pattern *_Nonnull pattern);
/* Finds the first match at or after `from`. `bounds` receives the start and end of the match and of
   each group: 2 * (cre2_group_count + 1) offsets, -1 for a group that took no part. */
bool cre2_find(const cre2_pattern *_Nonnull pattern, const char *_Nonnull text, size_t count,
               size_t from, ptrdiff_t *_Nonnull bounds);

#ifdef __cplusplus
}
#endif
