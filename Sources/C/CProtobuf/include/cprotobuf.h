/* Parses, links and prints a Protobuf schema with libprotobuf. Reads no file, logs nothing and throws
   nothing. May be called from several threads at once. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct cprotobuf_result cprotobuf_result;

typedef enum { CPROTOBUF_OK, CPROTOBUF_INVALID, CPROTOBUF_TOO_LARGE } cprotobuf_status;

/* How the source is changed; the result describes the changed schema. */
typedef enum {
    CPROTOBUF_UNCHANGED,
    /* No entry type is written out. */
    CPROTOBUF_INLINE_MAPS,
    /* Also without the options that libprotobuf lacks. */
    CPROTOBUF_INLINE_MAPS_OLD_OPTIONS,
    /* No entry type is written out, and maps precede nested messages. */
    CPROTOBUF_MAPS_FIRST,
    /* Without extensions, their ranges, and custom options other than Confluent's. */
    CPROTOBUF_NO_EXTENSIONS,
} cprotobuf_change;

typedef enum {
    CPROTOBUF_TEXT,
    CPROTOBUF_NORMALIZED_TEXT,
    /* A FileDescriptorProto, in which every type has its full name. */
    CPROTOBUF_DESCRIPTOR,
    /* The same with the types that `map<>` and groups declare after the messages that are written
       out; empty if they are there already. */
    CPROTOBUF_WRITTEN_FIRST,
    /* A FileDescriptorSet of the direct and indirect imports. */
    CPROTOBUF_IMPORTS,
    /* The name of an option that is neither built in nor custom, if there is one. */
    CPROTOBUF_UNKNOWN_OPTION,
    /* A rule of proto3 that the file breaks, if there is one. */
    CPROTOBUF_PROTO3_ERROR,
    /* With CPROTOBUF_OK, these name an option whose value is wrong, if there is one. */
    CPROTOBUF_ERROR_PLACE,
    CPROTOBUF_ERROR_REASON,
} cprotobuf_part;

/* `source` is the text of a .proto file, or a FileDescriptorProto. `references` is a FileDescriptorSet
   of earlier results, named as they are imported. `tags` is a message that replaces Confluent's tags:
   each field 1 is the full name of a message or a field, and the fields 2 after it are its tags.
   Returns NULL only if memory runs out. */
cprotobuf_result *_Nullable cprotobuf_compile(const uint8_t *_Nonnull source, size_t source_count,
                                              bool is_descriptor,
                                              const uint8_t *_Nonnull references,
                                              size_t references_count, cprotobuf_change change,
                                              const uint8_t *_Nonnull tags, size_t tags_count,
                                              size_t max_text_bytes);
void cprotobuf_free(cprotobuf_result *_Nonnull result);

cprotobuf_status cprotobuf_status_of(const cprotobuf_result *_Nonnull result);
/* Whether libprotobuf would refuse the text without this shim's adaptations. */
bool cprotobuf_is_adapted(const cprotobuf_result *_Nonnull result);
/* The bytes live as long as the result. */
const void *_Nonnull cprotobuf_part_of(const cprotobuf_result *_Nonnull result, cprotobuf_part part,
                                       size_t *_Nonnull count);

#ifdef __cplusplus
}
#endif
