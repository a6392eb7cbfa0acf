/* One entry for each file that is served. The compiler reports an embedded file as a dependency,
   so an edit of it is in the next build. */
#include "console_files.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const console_file files[] = {
    {"api.js", (const unsigned char[]){
#embed "../../../console/api.js" suffix(, 0)
    }},
    {"app.js", (const unsigned char[]){
#embed "../../../console/app.js" suffix(, 0)
    }},
    {"base.css", (const unsigned char[]){
#embed "../../../console/base.css" suffix(, 0)
    }},
    {"change.js", (const unsigned char[]){
#embed "../../../console/change.js" suffix(, 0)
    }},
    {"dialog.js", (const unsigned char[]){
#embed "../../../console/dialog.js" suffix(, 0)
    }},
    {"diff.js", (const unsigned char[]){
#embed "../../../console/diff.js" suffix(, 0)
    }},
    {"dom.js", (const unsigned char[]){
#embed "../../../console/dom.js" suffix(, 0)
    }},
    {"download.js", (const unsigned char[]){
#embed "../../../console/download.js" suffix(, 0)
    }},
    {"format.js", (const unsigned char[]){
#embed "../../../console/format.js" suffix(, 0)
    }},
    {"icon.svg", (const unsigned char[]){
#embed "../../../console/icon.svg" suffix(, 0)
    }},
    {"index.html", (const unsigned char[]){
#embed "../../../console/index.html" suffix(, 0)
    }},
    {"openapi.json", (const unsigned char[]){
#embed "../../../console/openapi.json" suffix(, 0)
    }},
    {"pages/balancer.js", (const unsigned char[]){
#embed "../../../console/pages/balancer.js" suffix(, 0)
    }},
    {"pages/clients.js", (const unsigned char[]){
#embed "../../../console/pages/clients.js" suffix(, 0)
    }},
    {"pages/connections.js", (const unsigned char[]){
#embed "../../../console/pages/connections.js" suffix(, 0)
    }},
    {"pages/configuration.js", (const unsigned char[]){
#embed "../../../console/pages/configuration.js" suffix(, 0)
    }},
    {"pages/group.js", (const unsigned char[]){
#embed "../../../console/pages/group.js" suffix(, 0)
    }},
    {"pages/groups.js", (const unsigned char[]){
#embed "../../../console/pages/groups.js" suffix(, 0)
    }},
    {"pages/history.js", (const unsigned char[]){
#embed "../../../console/pages/history.js" suffix(, 0)
    }},
    {"pages/links.js", (const unsigned char[]){
#embed "../../../console/pages/links.js" suffix(, 0)
    }},
    {"pages/login.js", (const unsigned char[]){
#embed "../../../console/pages/login.js" suffix(, 0)
    }},
    {"pages/messages.js", (const unsigned char[]){
#embed "../../../console/pages/messages.js" suffix(, 0)
    }},
    {"pages/nodes.js", (const unsigned char[]){
#embed "../../../console/pages/nodes.js" suffix(, 0)
    }},
    {"pages/offsets.js", (const unsigned char[]){
#embed "../../../console/pages/offsets.js" suffix(, 0)
    }},
    {"pages/overview.js", (const unsigned char[]){
#embed "../../../console/pages/overview.js" suffix(, 0)
    }},
    {"pages/produce.js", (const unsigned char[]){
#embed "../../../console/pages/produce.js" suffix(, 0)
    }},
    {"pages/queue.js", (const unsigned char[]){
#embed "../../../console/pages/queue.js" suffix(, 0)
    }},
    {"pages/quotas.js", (const unsigned char[]){
#embed "../../../console/pages/quotas.js" suffix(, 0)
    }},
    {"pages/record.js", (const unsigned char[]){
#embed "../../../console/pages/record.js" suffix(, 0)
    }},
    {"pages/reset.js", (const unsigned char[]){
#embed "../../../console/pages/reset.js" suffix(, 0)
    }},
    {"pages/runbooks.js", (const unsigned char[]){
#embed "../../../console/pages/runbooks.js" suffix(, 0)
    }},
    {"pages/schemas.js", (const unsigned char[]){
#embed "../../../console/pages/schemas.js" suffix(, 0)
    }},
    {"pages/security.js", (const unsigned char[]){
#embed "../../../console/pages/security.js" suffix(, 0)
    }},
    {"pages/tables.js", (const unsigned char[]){
#embed "../../../console/pages/tables.js" suffix(, 0)
    }},
    {"pages/tiering.js", (const unsigned char[]){
#embed "../../../console/pages/tiering.js" suffix(, 0)
    }},
    {"pages/tokens.js", (const unsigned char[]){
#embed "../../../console/pages/tokens.js" suffix(, 0)
    }},
    {"pages/topic-changes.js", (const unsigned char[]){
#embed "../../../console/pages/topic-changes.js" suffix(, 0)
    }},
    {"pages/topic.js", (const unsigned char[]){
#embed "../../../console/pages/topic.js" suffix(, 0)
    }},
    {"pages/topics.js", (const unsigned char[]){
#embed "../../../console/pages/topics.js" suffix(, 0)
    }},
    {"pages/traffic.js", (const unsigned char[]){
#embed "../../../console/pages/traffic.js" suffix(, 0)
    }},
    {"pages/transactions.js", (const unsigned char[]){
#embed "../../../console/pages/transactions.js" suffix(, 0)
    }},
    {"pages/usage.js", (const unsigned char[]){
#embed "../../../console/pages/usage.js" suffix(, 0)
    }},
    {"pages/undo.js", (const unsigned char[]){
#embed "../../../console/pages/undo.js" suffix(, 0)
    }},
    {"parts.css", (const unsigned char[]){
#embed "../../../console/parts.css" suffix(, 0)
    }},
    {"parts.js", (const unsigned char[]){
#embed "../../../console/parts.js" suffix(, 0)
    }},
    {"payload.js", (const unsigned char[]){
#embed "../../../console/payload.js" suffix(, 0)
    }},
    {"plot.js", (const unsigned char[]){
#embed "../../../console/plot.js" suffix(, 0)
    }},
    {"position.js", (const unsigned char[]){
#embed "../../../console/position.js" suffix(, 0)
    }},
    {"runbooks.md", (const unsigned char[]){
#embed "../../../docs/operate/runbooks.md" suffix(, 0)
    }},
    {"signon.js", (const unsigned char[]){
#embed "../../../console/signon.js" suffix(, 0)
    }},
    {"table.js", (const unsigned char[]){
#embed "../../../console/table.js" suffix(, 0)
    }},
    {"visit.js", (const unsigned char[]){
#embed "../../../console/visit.js" suffix(, 0)
    }},
};

size_t console_file_count(void) { return sizeof files / sizeof files[0]; }

console_file console_file_at(size_t index) { return files[index]; }
