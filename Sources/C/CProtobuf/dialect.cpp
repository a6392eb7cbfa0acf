// Adapts a file that a current protoc or Confluent's parser accepts to the linker of libprotobuf 3.21.
#include <google/protobuf/stubs/strutil.h>

#include <algorithm>
#include <functional>

#include "internal.h"

namespace cprotobuf {
namespace {

using Message = pb::DescriptorProto;
using Option = pb::UninterpretedOption;

// The options of one definition.
struct Options {
    pb::RepeatedPtrField<Option> &pending;
    pb::UnknownFieldSet &unknown;
    const pb::Descriptor &type;
    // Where the search for their names begins.
    const std::string &scope;
};

using OptionsVisitor = std::function<void(const Options &)>;
using MessageVisitor = std::function<void(Message &, const std::string &scope)>;

std::string within(const std::string &scope, const std::string &name) {
    return scope.empty() ? name : scope + "." + name;
}

// Nested messages come first, so that a visitor may rename and reorder them.
void each_message(pb::RepeatedPtrField<Message> &messages, const std::string &scope,
                  const MessageVisitor &visit) {
    for (Message &message : messages) {
        each_message(*message.mutable_nested_type(), within(scope, message.name()), visit);
        visit(message, scope);
    }
}

void each_message(pb::FileDescriptorProto &file, const MessageVisitor &visit) {
    each_message(*file.mutable_message_type(), file.package(), visit);
}

void each_options(pb::FileDescriptorProto &file, const OptionsVisitor &visit) {
    auto one = [&](auto &element, const std::string &scope) {
        if (!element.has_options()) return;
        auto &set = *element.mutable_options();
        visit({*set.mutable_uninterpreted_option(), *set.mutable_unknown_fields(), *set.descriptor(), scope});
        if (set.ByteSizeLong() == 0) element.clear_options();
    };
    auto all = [&](auto *elements, const std::string &scope) {
        for (auto &element : *elements) one(element, scope);
    };
    auto definitions = [&](auto &owner, const std::string &scope) {
        all(owner.mutable_extension(), scope);
        all(owner.mutable_enum_type(), scope);
        for (auto &type : *owner.mutable_enum_type()) all(type.mutable_value(), scope);
    };
    one(file, file.package());
    definitions(file, file.package());
    all(file.mutable_service(), file.package());
    for (auto &service : *file.mutable_service()) all(service.mutable_method(), file.package());
    each_message(file, [&](Message &message, const std::string &scope) {
        std::string inner = within(scope, message.name());
        one(message, scope);
        all(message.mutable_extension_range(), scope);
        all(message.mutable_field(), inner);
        all(message.mutable_oneof_decl(), inner);
        definitions(message, inner);
    });
}

void each_field(pb::FileDescriptorProto &file, const std::function<void(pb::FieldDescriptorProto &)> &visit) {
    for (auto &field : *file.mutable_extension()) visit(field);
    each_message(file, [&](Message &message, const std::string &) {
        for (auto &field : *message.mutable_field()) visit(field);
        for (auto &field : *message.mutable_extension()) visit(field);
    });
}

void remove_marks(const Options &set) {
    for (Mark mark : {option_as_text, written_entry, relaxed_optional}) set.unknown.DeleteByNumber(mark);
}

std::string last_part(const std::string &name) { return name.substr(name.rfind('.') + 1); }

bool is_entry(const Message &message) {
    for (const Option &option : message.options().uninterpreted_option()) {
        if (option.name_size() == 1 && !option.name(0).is_extension() &&
            option.name(0).name_part() == "map_entry") {
            return option.identifier_value() == "true";
        }
    }
    return message.options().map_entry();
}

void adapt_entries(Message &message, const std::string &scope, Origin origin) {
    std::map<std::string, Message *> written;
    bool precedes_message = false;
    for (int at = message.nested_type_size(); at-- > 0;) {
        Message &type = *message.mutable_nested_type(at);
        if (!is_entry(type)) {
            precedes_message = true;
        } else if (origin != Origin::text || !type.options().map_entry()) {
            written[type.name()] = &type;
            if (!precedes_message) continue;
            type.mutable_options()->mutable_unknown_fields()->AddLengthDelimited(written_entry);
        }
    }
    // Confluent's code names the entry type of `labels` "labelsEntry", which Google's refuses.
    for (auto &field : *message.mutable_field()) {
        auto found = written.find(last_part(field.type_name()));
        if (found == written.end()) continue;
        std::string owner = "." + within(scope, message.name()) + ".";
        if (!pb::HasSuffixString(owner + found->first, field.type_name())) continue;
        found->second->set_name(default_json_name("_" + field.name()) + "Entry");
        field.set_type_name(owner + found->second->name());
        written.erase(found);
    }
}

// Normalizing, Confluent sorts negative values ahead of the zero, with which proto3 must begin.
void put_zero_first(pb::RepeatedPtrField<pb::EnumDescriptorProto> &types) {
    for (auto &type : types) {
        auto &values = *type.mutable_value();
        auto zero = std::find_if(values.pointer_begin(), values.pointer_end(),
                                 [](auto *value) { return value->number() == 0; });
        if (zero != values.pointer_end()) std::rotate(values.pointer_begin(), zero, zero + 1);
    }
}

void filter_imports(pb::FileDescriptorProto &file, const std::function<bool(const std::string &)> &keeps) {
    pb::FileDescriptorProto old;
    old.mutable_dependency()->Swap(file.mutable_dependency());
    std::set<int> shared(file.public_dependency().begin(), file.public_dependency().end());
    std::set<int> weak(file.weak_dependency().begin(), file.weak_dependency().end());
    file.clear_public_dependency();
    file.clear_weak_dependency();
    for (int at = 0; at < old.dependency_size(); at++) {
        if (!keeps(old.dependency(at))) continue;
        if (shared.count(at)) file.add_public_dependency(file.dependency_size());
        if (weak.count(at)) file.add_weak_dependency(file.dependency_size());
        file.add_dependency(old.dependency(at));
    }
}

void keep_as_text(const Options &set, const std::function<bool(Option &)> &selects) {
    pb::RepeatedPtrField<Option> rest;
    for (Option &option : set.pending) {
        if (!selects(option)) {
            rest.Add()->Swap(&option);
            continue;
        }
        std::string name;
        for (const auto &part : option.name()) {
            name = within(name, part.is_extension() ? "(" + part.name_part() + ")" : part.name_part());
        }
        set.unknown.AddLengthDelimited(option_as_text, name + " = " + value_text(option));
    }
    set.pending.Swap(&rest);
}

bool is_confluents(const Option &option) {
    return option.name(0).is_extension() &&
           pb::HasPrefixString(pb::StripPrefixString(option.name(0).name_part(), "."), "confluent.");
}

// Confluent merges any number of `(meta) = {...}`, `(meta).tags = "a"` and `(meta).tags = ["a"]`.
void merge_meta(const Options &set) {
    std::string name = meta_option(set.type), fields;
    auto is_meta = [&](const Option &option) {
        return is_confluents(option) && pb::StripPrefixString(option.name(0).name_part(), ".") == name &&
               (option.name_size() == 1 ? option.has_aggregate_value() && !is_wrapped(option)
                                        : option.name_size() == 2 && !option.name(1).is_extension());
    };
    pb::RepeatedPtrField<Option> rest;
    Option *merged = nullptr;
    for (Option &option : set.pending) {
        if (!is_meta(option)) {
            rest.Add()->Swap(&option);
            continue;
        }
        fields += " " + (option.name_size() == 1 ? option.aggregate_value()
                                                 : option.name(1).name_part() + ": " + value_text(option));
        if (!merged) *(merged = rest.Add())->add_name() = option.name(0);
    }
    if (merged) merged->set_aggregate_value(fields);
    set.pending.Swap(&rest);
}

} // namespace

std::vector<std::string> marks(const pb::Message &options, Mark mark) {
    std::vector<std::string> found;
    const pb::UnknownFieldSet &unknown = options.GetReflection()->GetUnknownFields(options);
    for (int at = 0; at < unknown.field_count(); at++) {
        if (unknown.field(at).number() == mark) found.push_back(unknown.field(at).length_delimited());
    }
    return found;
}

std::string meta_option(const pb::Descriptor &options) {
    std::string kind = pb::StripSuffixString(options.name(), "Options");
    pb::LowerString(&kind);
    return "confluent." + (kind == "enumvalue" ? "enum_value" : kind) + "_meta";
}

Needs adapt(pb::FileDescriptorProto &file, Origin origin) {
    std::set<std::string> seen;
    filter_imports(file, [&](const std::string &name) { return seen.insert(name).second; });
    Needs needs;
    each_options(file, [&](const Options &set) {
        remove_marks(set);
        for (int at = 0; at < set.unknown.field_count(); at++) {
            needs.newer_options |= !set.type.IsExtensionNumber(set.unknown.field(at).number());
        }
        merge_meta(set);
        for (const Option &option : set.pending) {
            const auto &first = option.name(0);
            needs.meta |= is_confluents(option) && pb::HasSuffixString(first.name_part(), "_meta");
            needs.newer_options |= !first.is_extension() && !set.type.FindFieldByName(first.name_part());
        }
    });
    each_field(file, [&](pb::FieldDescriptorProto &field) {
        for (const std::string *used : {&field.type_name(), &field.extendee()}) {
            std::string name = pb::StripPrefixString(*used, ".");
            if (pb::HasPrefixString(name, "google.protobuf.")) needs.well_known_types.insert(name);
        }
    });
    bool is_proto3 = file.syntax() == "proto3";
    if (is_proto3) put_zero_first(*file.mutable_enum_type());
    each_message(file, [&](Message &message, const std::string &scope) {
        adapt_entries(message, scope, origin);
        if (is_proto3) put_zero_first(*message.mutable_enum_type());
    });
    return needs;
}

std::string keep_undeclared_as_text(pb::FileDescriptorProto &file, const pb::DescriptorPool &pool) {
    std::set<const pb::FileDescriptor *> visible;
    std::function<void(const pb::FileDescriptor *)> see = [&](const pb::FileDescriptor *other) {
        if (!other || !visible.insert(other).second) return;
        for (int at = 0; at < other->public_dependency_count(); at++) see(other->public_dependency(at));
    };
    for (const std::string &name : file.dependency()) see(pool.FindFileByName(name));
    std::set<std::string> own;
    for (const auto &field : file.extension()) own.insert(within(file.package(), field.name()));
    each_message(file, [&](Message &message, const std::string &scope) {
        std::string inner = within(scope, message.name());
        for (const auto &field : message.extension()) own.insert(within(inner, field.name()));
    });
    auto is_declared = [&](const std::string &name) {
        const pb::FieldDescriptor *found = pool.FindExtensionByName(name);
        return own.count(name) || (found && visible.count(found->file()));
    };
    std::string unknown;
    each_options(file, [&](const Options &set) {
        keep_as_text(set, [&](Option &option) {
            std::string name = option.name(0).name_part(), scope = set.scope;
            bool is_custom = option.name(0).is_extension();
            if (!is_custom && !current_options(set.type).FindFieldByName(name)) {
                if (unknown.empty()) unknown = name;
                return true;
            }
            if (is_wrapped(option)) return true;
            if (!is_custom) return false;
            if (name[0] == '.') return !is_declared(name.substr(1));
            while (!is_declared(within(scope, name))) {
                if (scope.empty()) return true;
                scope.erase(scope.rfind('.') == std::string::npos ? 0 : scope.rfind('.'));
            }
            // In the package `io.confluent`, the linker would seek `confluent.x` only as `io.confluent.x`.
            option.mutable_name(0)->set_name_part("." + within(scope, name));
            return false;
        });
    });
    return unknown;
}

void keep_as_text(pb::FileDescriptorProto &file, const std::set<const pb::Message *> &options) {
    each_options(file, [&](const Options &set) {
        keep_as_text(set, [&](Option &option) { return options.count(&option) > 0; });
    });
}

void relax(pb::FileDescriptorProto &file) {
    file.clear_syntax();
    each_field(file, [](pb::FieldDescriptorProto &field) {
        if (!field.proto3_optional()) return;
        field.clear_proto3_optional();
        field.mutable_options()->mutable_unknown_fields()->AddLengthDelimited(relaxed_optional);
    });
}

void restore(pb::FileDescriptorProto &file) {
    file.set_syntax("proto3");
    each_field(file, [](pb::FieldDescriptorProto &field) {
        if (!marks(field.options(), relaxed_optional).empty()) field.set_proto3_optional(true);
    });
}

void clean(pb::FileDescriptorProto &file, const std::set<std::string> &missing_imports) {
    filter_imports(file, [&](const std::string &name) { return !missing_imports.count(name); });
    each_options(file, [](const Options &set) {
        remove_marks(set);
        // Google's libraries refuse features in proto2 and proto3.
        set.unknown.DeleteByNumber(current_options(set.type).FindFieldByName("features")->number());
    });
}

void move_last(pb::FileDescriptorProto &file, const std::set<std::string> &messages) {
    auto reorder = [&](pb::RepeatedPtrField<Message> &list, const std::string &scope) {
        move_first(list.pointer_begin(), list.pointer_end(),
                   [&](const Message *one) { return !messages.count(within(scope, one->name())); });
    };
    each_message(file, [&](Message &message, const std::string &scope) {
        reorder(*message.mutable_nested_type(), within(scope, message.name()));
    });
    reorder(*file.mutable_message_type(), file.package());
}

} // namespace cprotobuf
