/* One entry for each file that is served. The compiler reports an embedded file as a dependency,
   so an edit of it is in the next build. */
#include "console_files.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const console_file files[] = {
    {"icon.svg", (const unsigned char[]){
#embed "../../../console/icon.svg" suffix(, 0)
    }},
    {"index.html", (const unsigned char[]){
#embed "../../../console/index.html" suffix(, 0)
    }},
    {"openapi.json", (const unsigned char[]){
#embed "../../../console/openapi.json" suffix(, 0)
    }},
};

size_t console_file_count(void) { return sizeof files / sizeof files[0]; }

console_file console_file_at(size_t index) { return files[index]; }
