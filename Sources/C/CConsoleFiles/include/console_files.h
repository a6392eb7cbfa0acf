/* The files of console/, compiled into the program. */
#pragma once
#include <stddef.h>

typedef struct {
    /* Relative to console/. */
    const char *_Nonnull name;
    /* UTF-8, with a terminator. */
    const unsigned char *_Nonnull text;
} console_file;

size_t console_file_count(void);
/* `index` is below the count. */
console_file console_file_at(size_t index);
