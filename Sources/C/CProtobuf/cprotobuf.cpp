#include <algorithm>
#include <memory>

#include "internal.h"

struct cprotobuf_result {
    cprotobuf_status status = CPROTOBUF_OK;
    bool is_adapted = false;
    std::string parts[CPROTOBUF_ERROR_REASON + 1];
};

namespace cprotobuf {

void Errors::AddError(const std::string &file, const std::string &element, const pb::Message *part,
                      ErrorLocation location, const std::string &reason) {
    std::string place = element == own_name ? "" : element;
    if (file != own_name && file != element) place += " of " + file;
    if (!first) first = Refusal{CPROTOBUF_INVALID, place, reason};
    auto says = [&](const char *words) { return reason.find(words) != std::string::npos; };
    if (!first_lasting && !says("JSON camel-case name") && !(has_relaxed_import && says("not a proto3 enum"))) {
        first_lasting = Refusal{CPROTOBUF_INVALID, place, reason};
    }
    lacks_type |= (location == TYPE || location == EXTENDEE || location == INPUT_TYPE ||
                   location == OUTPUT_TYPE) &&
                  says("not defined");
    auto *option = part ? pb::DynamicCastToGenerated<pb::UninterpretedOption>(part) : nullptr;
    if (!option) return;
    options.insert(option);
    // Later releases take these as numbers.
    if (option->identifier_value() == "inf" || option->identifier_value() == "nan") return;
    if (!first_wrong_option) first_wrong_option = Refusal{CPROTOBUF_INVALID, place, reason};
}

namespace {

using Files = std::map<std::string, const pb::FileDescriptorProto *>;

// Each attempt finds one wrong option of each definition.
constexpr int max_attempts = 5;

// One file and its imports, in a pool of their own.
class Linker {
public:
    explicit Linker(const Files &references) : references(references) {
        pool->EnforceWeakDependencies(true);
    }

    Linked link(pb::FileDescriptorProto file, Origin origin) {
        file.set_name(own_name);
        file.clear_source_code_info();
        bounds.add(file, origin);
        Needs needs = adapt(file, origin);
        import_all(file);
        // Confluent's registry knows these definitions, so its schemas may lack their imports.
        auto add_import = [&](const std::string &name) {
            if (std::count(file.dependency().begin(), file.dependency().end(), name)) return;
            file.add_dependency(name);
            import(name);
        };
        for (const std::string &type : needs.well_known_types) {
            if (file.package() == "google.protobuf" || pool->FindFileContainingSymbol(type)) continue;
            auto *other = pb::DescriptorPool::generated_pool()->FindFileContainingSymbol(type);
            if (other && well_known_file(other->name())) add_import(other->name());
        }
        const std::string meta = "confluent/meta.proto";
        const pb::FileDescriptor *known = pool->FindFileContainingSymbol("confluent.Meta");
        if (needs.meta && (known ? known->name() == meta : !defines(file, "confluent", "Meta"))) {
            add_import(meta);
        }
        if (needs.newer_options && !pool->FindMessageTypeByName("google.protobuf.FileOptions") &&
            !defines(file, "google.protobuf", "FileOptions")) {
            import("google/protobuf/descriptor.proto");
        }
        unknown_option = keep_undeclared_as_text(file, *pool);
        return build(file);
    }

    static void copy(const Linked &linked, pb::FileDescriptorProto &file) {
        linked.file.CopyTo(&file);
        if (linked.is_relaxed) restore(file);
    }

    pb::FileDescriptorSet imports;
    // Confluent's registry needs an import only for the types of fields.
    std::set<std::string> missing_imports;
    std::optional<Refusal> wrong_option, proto3_error;
    std::string unknown_option;
    bool has_relaxed = false;

private:
    static bool defines(const pb::FileDescriptorProto &file, const char *package, const char *message) {
        return file.package() == package &&
               std::any_of(file.message_type().begin(), file.message_type().end(),
                           [&](const auto &type) { return type.name() == message; });
    }

    Linked build(pb::FileDescriptorProto &file) {
        bool is_relaxed = false;
        for (int attempt = 1;; attempt++) {
            Errors errors;
            errors.has_relaxed_import = has_relaxed;
            // A failed check within the library throws, and leaves a pool that cannot be destroyed.
            pb::DescriptorPool *building = pool.release();
            const pb::FileDescriptor *built = building->BuildFileCollectingErrors(file, &errors);
            pool.reset(building);
            if (built) {
                is_built[file.name()] = true;
                return {*built, is_relaxed};
            }
            if (errors.lacks_type && !missing_imports.empty()) {
                throw Refusal{CPROTOBUF_INVALID, "import " + *missing_imports.begin(),
                              "no reference has this name; register the file and add a reference to it (" +
                                  errors.first->reason + ")"};
            }
            if (attempt < max_attempts && !errors.options.empty()) {
                if (!wrong_option) wrong_option = errors.first_wrong_option;
                keep_as_text(file, errors.options);
            } else if (attempt < max_attempts && !errors.lacks_type && file.syntax() == "proto3") {
                // For proto3 alone, the library refuses names such as `time_zone` beside `timezone`.
                if (file.name() == own_name) proto3_error = errors.first_lasting;
                relax(file);
                has_relaxed = is_relaxed = true;
            } else {
                throw errors.first.value_or(Refusal{CPROTOBUF_INVALID, "", "the schema cannot be linked"});
            }
        }
    }

    void import_all(const pb::FileDescriptorProto &file) {
        is_built[file.name()] = false;
        for (const std::string &name : file.dependency()) import(name);
    }

    void import(const std::string &name) {
        if (auto seen = is_built.find(name); seen != is_built.end()) {
            if (seen->second) return;
            throw Refusal{CPROTOBUF_INVALID, "import " + name, "the file imports itself"};
        }
        pb::FileDescriptorProto file;
        // No reference replaces a well-known file: the decoder relies on their fields.
        if (const pb::FileDescriptor *known = well_known_file(name)) {
            known->CopyTo(&file);
        } else if (auto found = references.find(name); found != references.end()) {
            file = *found->second;
            bounds.add(file, Origin::reference);
        } else if (std::string text = common_file(name); !text.empty()) {
            file = parse_text(text);
        } else {
            missing_imports.insert(name);
        }
        file.set_name(name);
        import_all(file);
        Linked linked = build(file);
        copy(linked, *imports.add_file());
    }

    const Files &references;
    Bounds bounds;
    std::map<std::string, bool> is_built;
    std::unique_ptr<pb::DescriptorPool> pool = std::make_unique<pb::DescriptorPool>();
};

std::string print_descriptor(const std::string &bytes, const Files &references, const Style &style) {
    pb::FileDescriptorProto file;
    if (!file.ParseFromString(bytes)) {
        throw Refusal{CPROTOBUF_INVALID, "", "this is neither a .proto file nor a descriptor in Base64"};
    }
    // As in Confluent's registry. An edition's records are proto2's, but for one feature.
    bool is_edition = file.syntax() == "editions";
    if (is_edition) file.clear_syntax();
    std::string text = print(Linker(references).link(std::move(file), Origin::descriptor), style).text;
    if (is_edition && text.find("message_encoding: DELIMITED") != std::string::npos) {
        throw Refusal{CPROTOBUF_INVALID, "",
                      "features.message_encoding = DELIMITED is not supported; use LENGTH_PREFIXED"};
    }
    return text;
}

Style style_of(size_t max_bytes, cprotobuf_change change, const std::string &tags) {
    Style style{max_bytes, change};
    pb::UnknownFieldSet fields;
    if (!fields.ParseFromString(tags)) throw Refusal{CPROTOBUF_INVALID, "", "the tags cannot be read"};
    std::vector<std::string> *list = nullptr;
    for (int at = 0; at < fields.field_count(); at++) {
        const pb::UnknownField &field = fields.field(at);
        if (field.number() == 1) list = &style.tags[field.length_delimited()];
        if (field.number() == 2 && list) list->push_back(field.length_delimited());
    }
    return style;
}

void compile(const std::string &source, bool is_descriptor, const std::string &reference_set,
             const Style &style, cprotobuf_result &result) {
    pb::FileDescriptorSet set;
    if (!set.ParseFromString(reference_set)) {
        throw Refusal{CPROTOBUF_INVALID, "", "the references cannot be read"};
    }
    Files references;
    for (const pb::FileDescriptorProto &file : set.file()) references.emplace(file.name(), &file);

    // Everything derives from the printed text, so that the schema is the same once it is stored.
    std::string text = is_descriptor
                           ? print_descriptor(source, references, style)
                           : print(Linker(references).link(parse_text(source), Origin::text), style).text;
    Linker linker(references);
    Linked linked = linker.link(parse_text(text), Origin::text);
    Printed normalized = print(linked, {style.max_bytes, CPROTOBUF_UNCHANGED, {}, true});
    pb::FileDescriptorProto descriptor;
    Linker::copy(linked, descriptor);
    clean(descriptor, linker.missing_imports);
    std::string *parts = result.parts;
    parts[CPROTOBUF_TEXT] = style.tags.empty() ? text : print(linked, {style.max_bytes}).text;
    parts[CPROTOBUF_NORMALIZED_TEXT] = normalized.text;
    parts[CPROTOBUF_DESCRIPTOR] = descriptor.SerializeAsString();
    parts[CPROTOBUF_IMPORTS] = linker.imports.SerializeAsString();
    if (!normalized.unwritten.empty()) {
        move_last(descriptor, normalized.unwritten);
        parts[CPROTOBUF_WRITTEN_FIRST] = descriptor.SerializeAsString();
    }
    parts[CPROTOBUF_UNKNOWN_OPTION] = linker.unknown_option;
    if (auto &error = linker.proto3_error) parts[CPROTOBUF_PROTO3_ERROR] = error->place + ": " + error->reason;
    if (linker.wrong_option) {
        parts[CPROTOBUF_ERROR_PLACE] = linker.wrong_option->place;
        parts[CPROTOBUF_ERROR_REASON] = linker.wrong_option->reason;
    }
    result.is_adapted = normalized.has_newer_options || linker.has_relaxed || !linker.missing_imports.empty();
}

} // namespace
} // namespace cprotobuf

cprotobuf_result *cprotobuf_compile(const uint8_t *source, size_t source_count, bool is_descriptor,
                                    const uint8_t *references, size_t references_count,
                                    cprotobuf_change change, const uint8_t *tags, size_t tags_count,
                                    size_t max_text_bytes) try {
    // The library would copy parts of users' schemas to standard error.
    [[maybe_unused]] static auto *silenced = google::protobuf::SetLogHandler(nullptr);
    auto result = std::make_unique<cprotobuf_result>();
    try {
        cprotobuf::compile(std::string(source, source + source_count), is_descriptor,
                           std::string(references, references + references_count),
                           cprotobuf::style_of(max_text_bytes, change, std::string(tags, tags + tags_count)),
                           *result);
    } catch (const cprotobuf::Refusal &refusal) {
        result->status = refusal.status;
        result->parts[CPROTOBUF_ERROR_PLACE] = refusal.place;
        result->parts[CPROTOBUF_ERROR_REASON] = refusal.reason;
    } catch (const google::protobuf::FatalException &failure) {
        result->status = CPROTOBUF_INVALID;
        result->parts[CPROTOBUF_ERROR_REASON] = "libprotobuf refuses it: " + failure.message();
    }
    return result.release();
} catch (...) {
    return nullptr;
}

void cprotobuf_free(cprotobuf_result *result) { delete result; }

cprotobuf_status cprotobuf_status_of(const cprotobuf_result *result) { return result->status; }

bool cprotobuf_is_adapted(const cprotobuf_result *result) { return result->is_adapted; }

const void *cprotobuf_part_of(const cprotobuf_result *result, cprotobuf_part part, size_t *count) {
    *count = result->parts[part].size();
    return result->parts[part].data();
}
