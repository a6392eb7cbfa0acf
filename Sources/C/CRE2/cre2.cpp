#include "cre2.h"

#include <re2/re2.h>

struct cre2_pattern {
    RE2 expression;
};

cre2_pattern *cre2_compile(const char *text, size_t count, int64_t max_memory) {
    RE2::Options options;
    // Patterns come from clients, and RE2 would copy them to standard error.
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(max_memory);
    return new cre2_pattern{RE2(re2::StringPiece(text, count), options)};
}

void cre2_free(cre2_pattern *pattern) { delete pattern; }

cre2_status cre2_status_of(const cre2_pattern *pattern) {
    switch (pattern->expression.error_code()) {
    case RE2::NoError:
        return CRE2_OK;
    case RE2::ErrorPatternTooLarge:
        return CRE2_TOO_LARGE;
    default:
        return CRE2_SYNTAX_ERROR;
    }
}

const char *cre2_error(const cre2_pattern *pattern, size_t *count) {
    const std::string &error = pattern->expression.error();
    *count = error.size();
    return error.data();
}

int cre2_program_size(const cre2_pattern *pattern) { return pattern->expression.ProgramSize(); }

bool cre2_matches_whole(const cre2_pattern *pattern, const char *text, size_t count) {
    return pattern->expression.Match(re2::StringPiece(text, count), 0, count, RE2::ANCHOR_BOTH,
                                     nullptr, 0);
}
