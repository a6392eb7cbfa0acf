#include "cre2.h"

#include <re2/re2.h>

#include <vector>

struct cre2_pattern {
    RE2 expression;
};

cre2_pattern *cre2_compile(const char *text, size_t count, int64_t max_memory, bool captures) {
    RE2::Options options;
    // Patterns come from clients, and RE2 would copy them to standard error.
    options.set_log_errors(false);
    options.set_never_capture(!captures);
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

int cre2_group_count(const cre2_pattern *pattern) {
    return pattern->expression.NumberOfCapturingGroups();
}

bool cre2_find(const cre2_pattern *pattern, const char *text, size_t count, size_t from,
               ptrdiff_t *bounds) {
    std::vector<re2::StringPiece> groups(cre2_group_count(pattern) + 1);
    if (!pattern->expression.Match(re2::StringPiece(text, count), from, count, RE2::UNANCHORED,
                                   groups.data(), static_cast<int>(groups.size()))) {
        return false;
    }
    for (const re2::StringPiece &group : groups) {
        ptrdiff_t start = group.data() == nullptr ? -1 : group.data() - text;
        *bounds++ = start;
        *bounds++ = start + static_cast<ptrdiff_t>(group.size());
    }
    return true;
}
