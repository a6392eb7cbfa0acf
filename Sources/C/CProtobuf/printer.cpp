// Prints a file as .proto text. The library's own printer moves nested messages ahead of the entries
// of maps, which changes the message indexes by which records name their type.
#include <google/protobuf/stubs/strutil.h>

#include <algorithm>
#include <map>
#include <set>

#include "options.h"

namespace cprotobuf {
namespace {

std::string bracketed(const Strings &options) {
    return options.empty() ? "" : " [" + pb::Join(options, ", ") + "]";
}

std::string range(int64_t first, int64_t last, int64_t max) {
    if (first == last) return std::to_string(first);
    return std::to_string(first) + " to " + (last == max ? "max" : std::to_string(last));
}

template <typename Owner, typename Item>
std::vector<const Item *> all(const Owner &owner, int count, const Item *(Owner::*at)(int) const) {
    std::vector<const Item *> items;
    for (int index = 0; index < count; index++) items.push_back((owner.*at)(index));
    return items;
}

// The messages of a file or a message. Those that a map or a group declares may swap places with
// each other; every other one keeps its index.
struct Scope {
    bool next_is_declared() const { return next < messages.size() && declared.count(messages[next]); }

    std::vector<const pb::Descriptor *> messages;
    std::set<const pb::Descriptor *> declared;
    size_t next = 0;
};

class Printer {
public:
    Printer(const Linked &linked, const Style &style)
        : file(linked.file), is_relaxed(linked.is_relaxed), style(style), options(file, style) {}

    Printed print() {
        line("syntax = " + quoted(is_relaxed ? "proto3" : file.SyntaxName(file.syntax())) + ";");
        if (!file.package().empty()) line("package " + file.package() + ";");
        separate();
        imports();
        separate();
        option_lines(file.options(), file.package());
        Fields added = extensions(file);
        auto messages = all(file, file.message_type_count(), &pb::FileDescriptor::message_type);
        Scope scope = scope_of(messages, {}, added);
        definitions(file, added, scope);
        printed.text = std::move(out);
        printed.has_newer_options |= options.has_newer;
        return printed;
    }

private:
    bool has_extensions() const { return style.change != CPROTOBUF_NO_EXTENSIONS; }

    template <typename Owner> Fields extensions(const Owner &owner) const {
        return all(owner, has_extensions() ? owner.extension_count() : 0, &Owner::extension);
    }

    bool is_inline_map(const Field &field) const {
        bool keeps_entries = style.change == CPROTOBUF_UNCHANGED || style.change == CPROTOBUF_NO_EXTENSIONS;
        return field.is_map() &&
               (!keeps_entries || marks(field.message_type()->options(), written_entry).empty());
    }

    bool is_optional(const Field &field) const {
        return is_relaxed ? !marks(field.options(), relaxed_optional).empty() : field.has_optional_keyword();
    }

    bool declares_message(const Field &field) const {
        return is_inline_map(field) || field.type() == Field::TYPE_GROUP;
    }

    Scope scope_of(std::vector<const pb::Descriptor *> messages, const Fields &fields, const Fields &added) {
        std::set<const pb::Descriptor *> declared;
        for (const Fields *list : {&fields, &added}) {
            for (const Field *field : *list) {
                if (declares_message(*field)) declared.insert(field->message_type());
            }
        }
        if (style.change == CPROTOBUF_MAPS_FIRST) {
            move_first(messages.begin(), messages.end(),
                       [&](auto *one) { return declared.count(one) && one->options().map_entry(); });
        }
        bool precedes_written = false;
        for (auto one = messages.rbegin(); one != messages.rend(); one++) {
            precedes_written |= !declared.count(*one);
            if (precedes_written && declared.count(*one)) printed.unwritten.insert((*one)->full_name());
        }
        return {std::move(messages), std::move(declared)};
    }

    template <typename Type> std::string name_of(const Type &type) {
        printed.has_newer_options |=
            type.file() != &file && type.file()->name() == "google/protobuf/descriptor.proto" &&
            !pb::DescriptorPool::generated_pool()->FindFileContainingSymbol(type.full_name());
        return "." + type.full_name();
    }

    std::string type_name(const Field &field) {
        if (field.message_type()) return name_of(*field.message_type());
        return field.enum_type() ? name_of(*field.enum_type()) : field.type_name();
    }

    // The rules of proto3 that every parser has.
    void require_proto2(bool is_used, const std::string &place) const {
        if (!is_relaxed || !is_used) return;
        throw Refusal{CPROTOBUF_INVALID, place,
                      "proto3 has no required fields, defaults, groups or extension ranges"};
    }

    void line(const std::string &text) {
        if (wants_blank_line) out += '\n';
        wants_blank_line = false;
        out.append(2 * depth, ' ').append(text) += '\n';
        if (out.size() <= style.max_bytes) return;
        throw Refusal{CPROTOBUF_TOO_LARGE, "",
                      "the schema has more than " + std::to_string(style.max_bytes) + " bytes when printed"};
    }

    void separate() { wants_blank_line = out.size() < 2 || out[out.size() - 2] != '{'; }

    void open(const std::string &head) {
        line(head + " {");
        depth++;
    }

    void close() {
        wants_blank_line = false;
        depth--;
        line("}");
    }

    void imports() {
        std::vector<std::pair<std::string, std::string>> list;
        auto shared = all(file, file.public_dependency_count(), &pb::FileDescriptor::public_dependency);
        auto weak = all(file, file.weak_dependency_count(), &pb::FileDescriptor::weak_dependency);
        for (auto *other : all(file, file.dependency_count(), &pb::FileDescriptor::dependency)) {
            auto is_in = [&](auto &files) { return std::count(files.begin(), files.end(), other); };
            list.emplace_back(other->name(), is_in(shared) ? "public " : is_in(weak) ? "weak " : "");
        }
        if (style.normalize) std::sort(list.begin(), list.end());
        for (auto &[name, kind] : list) line("import " + kind + quoted(name) + ";");
    }

    void option_lines(const pb::Message &set, const std::string &scope) {
        for (const std::string &option : options(set, scope)) line("option " + option + ";");
    }

    template <typename Item, typename Key> void order(std::vector<Item> &items, Key key, size_t keep = 0) {
        if (!style.normalize) return;
        // Equal keys keep their order: of an enum's aliases, the first is the one that is shown.
        std::multimap<decltype(key(items[0])), Item> sorted;
        for (size_t at = keep; at < items.size(); at++) sorted.emplace(key(items[at]), items[at]);
        for (auto &pair : sorted) items[keep++] = pair.second;
    }

    // A message's ranges exclude their end, and an enum's include it.
    template <typename Type> void reserved(const Type &type, int64_t end_offset, int64_t max) {
        auto ranges = all(type, type.reserved_range_count(), &Type::reserved_range);
        order(ranges, [](auto *one) { return one->start; });
        for (auto *one : ranges) line("reserved " + range(one->start, one->end - end_offset, max) + ";");
        Strings names;
        for (int at = 0; at < type.reserved_name_count(); at++) names.push_back(type.reserved_name(at));
        order(names, [](const std::string &name) { return name; });
        for (const std::string &name : names) line("reserved " + quoted(name) + ";");
    }

    void messages_before_declared(Scope &scope) {
        while (scope.next < scope.messages.size() && !scope.next_is_declared()) {
            const pb::Descriptor &type = *scope.messages[scope.next++];
            separate();
            message("message " + type.name(), type);
            separate();
        }
    }

    void fields(const Fields &list, Scope &scope, const std::string &block = "",
                const pb::OneofDescriptor *oneof = nullptr) {
        if (std::any_of(list.begin(), list.end(), [&](auto *one) { return declares_message(*one); })) {
            messages_before_declared(scope);
        }
        if (!block.empty()) open(block);
        if (oneof) option_lines(oneof->options(), oneof->full_name());
        for (const Field *one : list) field(*one, scope);
        if (!block.empty()) close();
    }

    void field(const Field &field, Scope &scope) {
        const pb::Descriptor *type = field.message_type();
        if (declares_message(field)) {
            auto *parent = field.is_extension() ? field.extension_scope() : field.containing_type();
            if (type->file() != &file || type->containing_type() != parent || !scope.next_is_declared()) {
                throw Refusal{CPROTOBUF_INVALID, field.full_name(),
                              "its group or map cannot be printed in its place; use a plain message"};
            }
            scope.next++;
        }
        require_proto2(field.is_required() || field.has_default_value() || field.type() == Field::TYPE_GROUP,
                       field.full_name());
        Strings own;
        if (field.has_default_value()) {
            pb::FieldDescriptorProto proto;
            field.CopyTo(&proto);
            std::string value = proto.default_value();
            if (field.type() == Field::TYPE_STRING) value = quoted(value);
            if (field.type() == Field::TYPE_BYTES) value = '"' + value + '"';
            own.push_back("default = " + value);
        }
        // Some compilers write the JSON name of every field into the descriptor.
        if (!field.is_extension() && field.json_name() != default_json_name(field.name())) {
            own.push_back("json_name = " + quoted(field.json_name()));
        }
        std::string tail = " = " + std::to_string(field.number()) +
                           bracketed(options(field.options(), field.full_name(), own));
        std::string label = field.is_repeated()   ? "repeated "
                            : field.is_required() ? "required "
                            : is_optional(field)  ? "optional "
                                                  : "";
        if (is_inline_map(field)) {
            line("map<" + type_name(*type->field(0)) + ", " + type_name(*type->field(1)) + "> " +
                 field.name() + tail + ";");
        } else if (field.type() == Field::TYPE_GROUP) {
            message(label + "group " + type->name() + tail, *type);
        } else {
            line(label + type_name(field) + " " + field.name() + tail + ";");
        }
    }

    void message(const std::string &head, const pb::Descriptor &type) {
        auto number = [](const Field *one) { return one->number(); };
        Fields own = all(type, type.field_count(), &pb::Descriptor::field);
        Fields added = extensions(type);
        Scope scope = scope_of(all(type, type.nested_type_count(), &pb::Descriptor::nested_type), own, added);
        require_proto2(type.extension_range_count() > 0, type.full_name());
        open(head);
        option_lines(type.options(), type.full_name());
        reserved(type, 1, Field::kMaxNumber);
        order(own, number);
        std::set<const pb::OneofDescriptor *> oneofs;
        for (const Field *one : own) {
            const pb::OneofDescriptor *oneof = one->real_containing_oneof();
            if (!oneof || is_optional(*one)) {
                fields({one}, scope);
            } else if (oneofs.insert(oneof).second) {
                Fields members = all(*oneof, oneof->field_count(), &pb::OneofDescriptor::field);
                order(members, number);
                fields(members, scope, "oneof " + oneof->name(), oneof);
            }
        }
        auto ranges = all(type, has_extensions() ? type.extension_range_count() : 0,
                          &pb::Descriptor::extension_range);
        order(ranges, [](auto *one) { return one->start; });
        int64_t max = type.options().message_set_wire_format() ? INT32_MAX - 1 : Field::kMaxNumber;
        for (auto *one : ranges) {
            line("extensions " + range(one->start, int64_t{one->end} - 1, max) +
                 (one->options_ ? bracketed(options(*one->options_, type.full_name())) : "") + ";");
        }
        definitions(type, added, scope);
        close();
    }

    template <typename Owner> void definitions(const Owner &owner, const Fields &added, Scope &scope) {
        if (scope.declared.empty()) messages_before_declared(scope);
        for (const Field *one : added) {
            fields({one}, scope, "extend " + name_of(*one->containing_type()));
        }
        messages_before_declared(scope);
        for (auto *type : all(owner, owner.enum_type_count(), &Owner::enum_type)) enumeration(*type);
        if constexpr (std::is_same_v<Owner, pb::FileDescriptor>) {
            for (auto *one : all(owner, owner.service_count(), &Owner::service)) service(*one);
        }
    }

    void enumeration(const pb::EnumDescriptor &type) {
        separate();
        open("enum " + type.name());
        option_lines(type.options(), type.full_name());
        reserved(type, 0, INT32_MAX);
        auto list = all(type, type.value_count(), &pb::EnumDescriptor::value);
        // The first value is the default.
        order(list, [](auto *one) { return one->number(); }, 1);
        for (auto *one : list) {
            line(one->name() + " = " + std::to_string(one->number()) +
                 bracketed(options(one->options(), one->full_name())) + ";");
        }
        close();
    }

    void service(const pb::ServiceDescriptor &service) {
        auto side = [](bool streams, const pb::Descriptor *type) {
            return (streams ? "(stream ." : "(.") + type->full_name() + ")";
        };
        separate();
        open("service " + service.name());
        option_lines(service.options(), service.full_name());
        for (auto *method : all(service, service.method_count(), &pb::ServiceDescriptor::method)) {
            std::string head = "rpc " + method->name() +
                               side(method->client_streaming(), method->input_type()) + " returns " +
                               side(method->server_streaming(), method->output_type());
            if (options(method->options(), method->full_name()).empty()) {
                line(head + ";");
                continue;
            }
            open(head);
            option_lines(method->options(), method->full_name());
            close();
        }
        close();
    }

    const pb::FileDescriptor &file;
    const bool is_relaxed;
    const Style &style;
    Printed printed;
    OptionPrinter options;
    std::string out;
    size_t depth = 0;
    bool wants_blank_line = false;
};

} // namespace

Printed print(const Linked &linked, const Style &style) { return Printer(linked, style).print(); }

std::string default_json_name(const std::string &name) {
    std::string result;
    for (size_t at = 0; at < name.size(); at++) {
        if (name[at] == '_') continue;
        result += at > 0 && name[at - 1] == '_' ? pb::ascii_toupper(name[at]) : name[at];
    }
    return result;
}

} // namespace cprotobuf
