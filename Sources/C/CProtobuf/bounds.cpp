#include <algorithm>

#include "internal.h"

namespace cprotobuf {
namespace {

constexpr size_t max_nesting = 32;

void limit(size_t count, size_t most, const char *what) {
    if (count <= most) return;
    throw Refusal{CPROTOBUF_TOO_LARGE, "",
                  "the schema has more than " + std::to_string(most) + " " + what};
}

template <typename Kind> const Kind *as(const pb::Message &element) {
    return pb::DynamicCastToGenerated<Kind>(&element);
}

} // namespace

void TextBounds::add(const pb::io::Tokenizer::Token &token, const pb::io::Tokenizer::Token &previous) {
    const std::string &text = token.text;
    // The parser goes on after an error, so a stray ">" must not count as the end of a block.
    if (text == "{" || text == "<") open_brackets += text;
    if (text == ">" && !open_brackets.empty() && open_brackets.back() == '<') open_brackets.pop_back();
    size_t block = open_brackets.rfind('{');
    if (text == "}" && block != std::string::npos) open_brackets.erase(block);
    limit(open_brackets.size(), max_nesting, "levels of nesting");

    // The parser copies an extended message's name into each field.
    if (text != "." && previous.text != ".") name_bytes = 0;
    if (text == "." || token.type == pb::io::Tokenizer::TYPE_IDENTIFIER) name_bytes += text.size();
    limit(name_bytes, 1024, "bytes in a name");

    // It also copies the options of an `extensions` statement into each range.
    if (!ranges && previous.text == "extensions" && token.type == pb::io::Tokenizer::TYPE_INTEGER) {
        ranges = Ranges{open_brackets.size(), 0};
    }
    if (!ranges) return;
    ranges->commas += text == ",";
    copied_bytes += ranges->commas * text.size();
    limit(copied_bytes, 2'000'000, "bytes of `extensions` statements times their ranges");
    if (text == ";" && open_brackets.size() <= ranges->depth) ranges.reset();
}

void Bounds::add(const pb::FileDescriptorProto &file, Origin origin) {
    limit(file.package().size(), 256, "bytes in its package's name");
    limit(file.dependency_size(), 2000, "imports");
    visit(file, file.package().size(), origin);
    // Each number in an option's value is printed with its field's name. Each message in it takes
    // room for all fields of its type, and an error lists the names of all that are missing.
    limit(option_bytes, 256 << 10, "bytes of custom options");
    limit(option_bytes * widest, 256'000'000,
          "bytes of custom options times the size of its largest message");
}

void Bounds::visit(const pb::Message &element, size_t scope_bytes, Origin origin) {
    limit(++elements, 200'000, "definitions and options");
    // The linker compares each range with every other, and with every field.
    size_t ranges = 0, members = 0;
    if (auto *message = as<pb::DescriptorProto>(element)) {
        // An option's type is instantiated by recursion through all the messages that it uses.
        limit(++messages, 5'000, "messages");
        ranges = message->reserved_range_size() + message->extension_range_size();
        members = message->field_size();
        size_t width = 0;
        for (const auto &field : message->field()) width += 16 + field.name().size();
        widest = std::max(widest, width);
    } else if (auto *enumeration = as<pb::EnumDescriptorProto>(element)) {
        ranges = enumeration->reserved_range_size();
        members = enumeration->value_size();
    } else if (auto *option = as<pb::UninterpretedOption>(element)) {
        // Only in a text has the nesting of the option's value been checked.
        if (origin != Origin::text) throw Refusal{CPROTOBUF_INVALID, "", "an option is not resolved"};
        limit(option->name_size(), max_nesting, "parts in an option's name");
        option_bytes += option->aggregate_value().size() + 2 * std::max(0, option->name_size() - 1);
    }
    range_checks += ranges * (ranges + members);
    limit(range_checks, 1'000'000, "pairs of a reserved or extension range and a field or range");

    const pb::Reflection &reflection = *element.GetReflection();
    const pb::UnknownFieldSet &unknown = reflection.GetUnknownFields(element);
    // A reference's options are never read.
    if (!unknown.empty() && origin != Origin::reference) option_bytes += element.ByteSizeLong();

    std::vector<const pb::FieldDescriptor *> fields;
    reflection.ListFields(element, &fields);
    for (const pb::FieldDescriptor *field : fields) {
        if (field->name() == "name" && field->type() == pb::FieldDescriptor::TYPE_STRING &&
            !as<pb::FileDescriptorProto>(element)) {
            // The linker stores the full name of each definition.
            scope_bytes += 1 + reflection.GetString(element, field).size();
            limit(scope_bytes, 512, "bytes in a full name");
        }
        if (field->type() != pb::FieldDescriptor::TYPE_MESSAGE) continue;
        if (!field->is_repeated()) {
            visit(reflection.GetMessage(element, field), scope_bytes, origin);
            continue;
        }
        int count = reflection.FieldSize(element, field);
        // Each option is compared with those before it.
        if (field->name() == "uninterpreted_option") limit(count, 256, "options on one definition");
        for (int index = 0; index < count; index++) {
            visit(reflection.GetRepeatedMessage(element, field, index), scope_bytes, origin);
        }
    }
}

} // namespace cprotobuf
