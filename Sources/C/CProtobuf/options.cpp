#include "options.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/stubs/strutil.h>

#include <algorithm>

namespace cprotobuf {
namespace {

class StringPrinter : public pb::TextFormat::FastFieldValuePrinter {
    void PrintString(const std::string &text, pb::TextFormat::BaseTextGenerator *out) const override {
        out->PrintString(quoted(text));
    }
};

Fields fields_of(const pb::Message &set) {
    Fields fields;
    set.GetReflection()->ListFields(set, &fields);
    return fields;
}

} // namespace

OptionPrinter::OptionPrinter(const pb::FileDescriptor &file, const Style &style) : file(file), style(style) {
    values.SetSingleLineMode(true);
    values.SetHideUnknownFields(true);
    values.SetDefaultFieldValuePrinter(new StringPrinter());
}

// With a leading dot only if a name in `scope` hides the option's, as few parsers expect one.
std::string OptionPrinter::option_name(const Field &option, std::string scope) {
    if (!option.is_extension()) return option.name();
    std::string first = option.full_name().substr(0, option.full_name().find('.'));
    while (!scope.empty()) {
        if (file.pool()->FindFileContainingSymbol(scope + "." + first)) {
            return "(." + option.full_name() + ")";
        }
        scope.erase(scope.rfind('.') == std::string::npos ? 0 : scope.rfind('.'));
    }
    return "(" + option.full_name() + ")";
}

void OptionPrinter::add_option(const pb::Message &set, const Field &option, const std::string &scope,
                               Strings &list) {
    std::string name = option_name(option, scope);
    int count = option.is_repeated() ? set.GetReflection()->FieldSize(set, &option) : 1;
    for (int index = 0; index < count; index++) {
        std::string value;
        values.PrintFieldValueToString(set, &option, option.is_repeated() ? index : -1, &value);
        list.push_back(name + " = " + (option.message_type() ? "{ " + value + "}" : value));
    }
}

// Custom and newer options are unknown fields until they are read by the pool's definitions.
std::unique_ptr<pb::Message> OptionPrinter::with_unknown_read(const pb::Message &set,
                                                              const std::string &scope) {
    auto *type = file.pool()->FindMessageTypeByName(set.GetDescriptor()->full_name());
    if (!type || set.GetReflection()->GetUnknownFields(set).empty()) return nullptr;
    std::unique_ptr<pb::Message> read(factory.GetPrototype(type)->New());
    std::string bytes = set.SerializePartialAsString();
    pb::io::CodedInputStream input(reinterpret_cast<const uint8_t *>(bytes.data()),
                                   static_cast<int>(bytes.size()));
    input.SetExtensionRegistry(file.pool(), &factory);
    if (read->ParsePartialFromCodedStream(&input)) return read;
    throw Refusal{CPROTOBUF_INVALID, scope, "a custom option has an invalid value"};
}

void OptionPrinter::remove_tags(pb::Message &set, const std::string &meta_name) {
    for (const Field *option : fields_of(set)) {
        if (option->full_name() != meta_name || !option->message_type() || option->is_repeated()) continue;
        pb::Message &meta = *set.GetReflection()->MutableMessage(&set, option, &factory);
        const Field *tags = option->message_type()->FindFieldByName("tags");
        if (tags) meta.GetReflection()->ClearField(&meta, tags);
        if (fields_of(meta).empty()) set.GetReflection()->ClearField(&set, option);
    }
}

Strings OptionPrinter::operator()(const pb::Message &set, const std::string &scope, Strings list) {
    const pb::Descriptor &type = *set.GetDescriptor();
    bool has_extensions = style.change != CPROTOBUF_NO_EXTENSIONS;
    for (const Field *option : fields_of(set)) {
        if (!option->is_extension()) add_option(set, *option, scope, list);
    }
    // A range of extensions has the scope of its message.
    auto tags = &type == pb::ExtensionRangeOptions::descriptor() ? style.tags.end() : style.tags.find(scope);
    if (auto read = with_unknown_read(set, scope)) {
        if (tags != style.tags.end()) remove_tags(*read, meta_option(type));
        for (const Field *option : fields_of(*read)) {
            if (!option->is_extension()) {
                if (type.FindFieldByNumber(option->number())) continue;
                if (style.change == CPROTOBUF_INLINE_MAPS_OLD_OPTIONS) continue;
                has_newer |= option->file() != &file;
            } else if (!has_extensions && !pb::HasPrefixString(option->full_name(), "confluent.")) {
                continue;
            }
            add_option(*read, *option, scope, list);
        }
    }
    for (const std::string &option : marks(set, option_as_text)) {
        has_newer = true;
        bool is_custom = option[0] == '(' && !pb::HasPrefixString(option, "(confluent.") &&
                         !pb::HasPrefixString(option, "(.confluent.");
        if (has_extensions || !is_custom) list.push_back(option);
    }
    if (tags != style.tags.end() && !tags->second.empty()) {
        std::string value;
        for (const std::string &tag : tags->second) value += " tags: " + quoted(tag);
        list.push_back("(." + meta_option(type) + ") = {" + value + " }");
    }
    return list;
}

// Confluent's parser takes each escaped byte as a character, so UTF-8 stays as it is. The exception is
// a long run without ASCII: Swift compares a run of combining marks in quadratic time.
std::string quoted(const std::string &text) {
    size_t run = 0;
    bool is_plain = std::all_of(text.begin(), text.end(), [&](char byte) {
        return (run = byte & 0x80 ? run + 1 : 0) <= 400;
    });
    is_plain = is_plain && pb::internal::IsStructurallyValidUTF8(text);
    return '"' + (is_plain ? pb::strings::Utf8SafeCEscape(text) : pb::CEscape(text)) + '"';
}

} // namespace cprotobuf
