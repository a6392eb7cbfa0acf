// Parses the text of a .proto file.
#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/stubs/strutil.h>

#include <algorithm>
#include <utility>

#include "internal.h"

namespace cprotobuf {
namespace {

using Token = pb::io::Tokenizer::Token;

struct Tokens {
    explicit Tokens(const std::string &text) : stream(text.data(), static_cast<int>(text.size())) {}

    Errors errors;
    pb::io::ArrayInputStream stream;
    pb::io::Tokenizer input{&stream, &errors};
};

bool is_word(const Token &token) { return token.type == pb::io::Tokenizer::TYPE_IDENTIFIER; }

bool is_unquoted(const Token &token) {
    return is_word(token) || token.type == pb::io::Tokenizer::TYPE_INTEGER;
}

Refusal unexpected(const Token &token) {
    Errors errors;
    errors.AddError(token.line, token.column, "unexpected \"" + token.text + "\"");
    return *errors.first;
}

// The parser refuses some values of options that others accept: `["a", "b"]`, `-inf` and `Kind.A`.
// It takes any tokens between braces, so such a value becomes `{ = VALUE }`, on the same lines.
// The default of a `bytes` field gets the quotes that Confluent's printer leaves out.
std::string with_values_wrapped(const std::string &text) {
    Tokens tokens(text);
    pb::io::Tokenizer &input = tokens.input;
    std::string out;
    int line = 0, column = 0;
    bool is_changed = false, is_bytes = false;
    // The two tokens before the previous one. Any keyword may be a name, so only its place tells.
    std::string second_last, third_last;
    auto at = [&](const char *token) { return input.current().text == token; };
    auto has_more = [&] { return input.current().type != pb::io::Tokenizer::TYPE_END; };
    auto copy = [&] {
        const Token &token = input.current();
        if (at("=") && input.previous().text == "{") throw unexpected(token);
        if (token.line > line) column = 0;
        out.append(token.line - line, '\n').append(std::max(0, token.column - column), ' ');
        out += token.text;
        line = token.line, column = token.end_column;
        third_last = std::exchange(second_last, input.previous().text);
        input.Next();
    };
    input.Next();
    while (has_more()) {
        bool precedes_value = at("=");
        bool is_default = input.previous().text == "default" && (second_last == "[" || second_last == ",");
        // A field: `TYPE NAME =`.
        if (precedes_value && is_word(input.previous()) && pb::io::Tokenizer::IsIdentifier(second_last)) {
            is_bytes = second_last == "bytes" && third_last != ".";
        }
        copy();
        if (!precedes_value) continue;
        size_t start = out.size();
        if (is_default) {
            if (!is_bytes || !is_unquoted(input.current())) continue;
            std::string value = input.current().text;
            copy();
            if (!at(",") && !at("]")) continue;
            out.replace(start, std::string::npos, quoted(value));
            is_changed = true;
            continue;
        } else if (at("[")) {
            size_t depth = 0;
            do {
                depth += at("[") - at("]");
                copy();
            } while (depth > 0 && has_more());
        } else if (at("-") || is_word(input.current())) {
            bool is_negative = at("-");
            copy();
            if (is_negative ? !is_word(input.current()) : !at(".")) continue;
            while (at(".") || is_word(input.current())) copy();
        } else {
            continue;
        }
        out.insert(start, "{=") += '}';
        is_changed = true;
    }
    tokens.errors.raise();
    return is_changed ? out : text;
}

void check(const std::string &text) {
    Tokens tokens(text);
    TextBounds bounds;
    while (tokens.input.Next()) {
        bounds.add(tokens.input.current(), tokens.input.previous());
        if (tokens.input.current().text != "edition" || !tokens.input.previous().text.empty()) continue;
        throw Refusal{CPROTOBUF_INVALID, "",
                      "editions are not supported in a text; use syntax = \"proto2\" or \"proto3\", "
                      "or register the file's descriptor"};
    }
    tokens.errors.raise();
}

} // namespace

void Errors::AddError(int line, int column, const std::string &reason) {
    if (first) return;
    std::string place =
        "line " + std::to_string(std::max(line, 0) + 1) + ", column " + std::to_string(column + 1);
    first = Refusal{CPROTOBUF_INVALID, place, reason};
}

pb::FileDescriptorProto parse_text(const std::string &source) {
    std::string text = with_values_wrapped(pb::StripPrefixString(source, "\xef\xbb\xbf"));
    check(text);
    Tokens tokens(text);
    pb::compiler::Parser parser;
    parser.RecordErrorsTo(&tokens.errors);
    pb::FileDescriptorProto file;
    bool parsed = parser.Parse(&tokens.input, &file);
    tokens.errors.raise();
    if (!parsed) throw Refusal{CPROTOBUF_INVALID, "", "this is not a .proto file"};
    return file;
}

bool is_wrapped(const pb::UninterpretedOption &option) {
    return pb::HasPrefixString(option.aggregate_value(), "=");
}

std::string value_text(const pb::UninterpretedOption &option) {
    if (option.has_identifier_value()) return option.identifier_value();
    if (option.has_positive_int_value()) return std::to_string(option.positive_int_value());
    if (option.has_negative_int_value()) return std::to_string(option.negative_int_value());
    if (option.has_double_value()) return pb::SimpleDtoa(option.double_value() + 0.0);
    if (option.has_string_value()) return quoted(option.string_value());
    Tokens tokens(option.aggregate_value());
    std::vector<Token> all;
    if (is_wrapped(option)) tokens.input.Next();
    while (tokens.input.Next()) all.push_back(tokens.input.current());
    auto joins_words = [&](size_t at) {
        return (all[at].text == "." || all[at].text == "/") && at > 0 && at + 1 < all.size() &&
               is_word(all[at - 1]) && is_word(all[at + 1]);
    };
    // Confluent's parser takes no space within a name or after a sign.
    std::string text;
    for (size_t at = 0; at < all.size(); at++) {
        const std::string &token = all[at].text;
        if (token == "=") throw Refusal{CPROTOBUF_INVALID, "", "an option's value has \"=\" for \":\""};
        bool is_attached = at == 0 || all[at - 1].text == "-" || all[at - 1].text == "[" ||
                           token.find_first_of(":,;]") == 0 || joins_words(at) || joins_words(at - 1);
        bool is_string = all[at].type == pb::io::Tokenizer::TYPE_STRING;
        std::string value;
        if (is_string) pb::io::Tokenizer::ParseString(token, &value);
        text += (is_attached ? "" : " ") + (is_string ? quoted(value) : token);
    }
    return is_wrapped(option) ? text : text.empty() ? "{ }" : "{ " + text + " }";
}

} // namespace cprotobuf
