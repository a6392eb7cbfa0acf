#pragma once
#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/io/tokenizer.h>

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cprotobuf.h"

namespace cprotobuf {

namespace pb = google::protobuf;

// Never thrown through libprotobuf, which is not exception-safe.
struct Refusal {
    cprotobuf_status status;
    std::string place;
    std::string reason;
};

// What Confluent's registry calls a schema's own file.
constexpr char own_name[] = "default";

// Unknown fields of options, which the linker passes on to the printer. No extension may have these
// numbers.
enum Mark {
    // Holds `name = value` of an option that cannot be encoded.
    option_as_text = 19000,
    // On an entry type that is written out, so that readers of the text count it.
    written_entry,
    // On a field with proto3's `optional` in a relaxed file.
    relaxed_optional,
};

// The values of the marks of this kind.
std::vector<std::string> marks(const pb::Message &options, Mark mark);

class Errors : public pb::io::ErrorCollector, public pb::DescriptorPool::ErrorCollector {
public:
    void AddError(int line, int column, const std::string &reason) override;
    void AddError(const std::string &file, const std::string &element, const pb::Message *part,
                  ErrorLocation location, const std::string &reason) override;

    void raise() const {
        if (first) throw *first;
    }

    std::optional<Refusal> first, first_wrong_option;
    // Of those that later releases would report too.
    std::optional<Refusal> first_lasting;
    // Of each definition, the first that the linker cannot encode.
    std::set<const pb::Message *> options;
    bool lacks_type = false;
    // The enums of a relaxed import seem to be proto2's.
    bool has_relaxed_import = false;
};

// std::stable_partition, whose use of a deprecated function in libstdc++ 12 clang warns about.
template <typename Iterator, typename Test> void move_first(Iterator begin, Iterator end, Test selects) {
    const std::vector<std::decay_t<decltype(*begin)>> items(begin, end);
    for (bool wanted : {true, false}) {
        for (auto item : items) {
            if (selects(item) == wanted) *begin++ = item;
        }
    }
}

// Refuses texts on which the parser would take too much stack or memory.
class TextBounds {
public:
    void add(const pb::io::Tokenizer::Token &token, const pb::io::Tokenizer::Token &previous);

private:
    // An `extensions` statement that has not ended.
    struct Ranges {
        size_t depth, commas;
    };

    std::string open_brackets;
    std::optional<Ranges> ranges;
    size_t name_bytes = 0, copied_bytes = 0;
};

enum class Origin { text, descriptor, reference };

// Refuses files on which linking or printing would take too much stack, memory or time.
class Bounds {
public:
    // The limits hold for all added files together.
    void add(const pb::FileDescriptorProto &file, Origin origin);

private:
    void visit(const pb::Message &element, size_t scope_bytes, Origin origin);

    size_t elements = 0, messages = 0, range_checks = 0, option_bytes = 0, widest = 0;
};

pb::FileDescriptorProto parse_text(const std::string &text);
// Whether the value is a list, or something else that the linker has no form for.
bool is_wrapped(const pb::UninterpretedOption &option);
std::string value_text(const pb::UninterpretedOption &option);

// The definitions that a file may use without an import.
struct Needs {
    bool meta = false, newer_options = false;
    std::set<std::string> well_known_types;
};

Needs adapt(pb::FileDescriptorProto &file, Origin origin);
// `pool` has the file's imports. Returns the first option without parentheses that no release has.
std::string keep_undeclared_as_text(pb::FileDescriptorProto &file, const pb::DescriptorPool &pool);
void keep_as_text(pb::FileDescriptorProto &file, const std::set<const pb::Message *> &options);
// Turns proto3 into proto2 for the linker, and back.
void relax(pb::FileDescriptorProto &file);
void restore(pb::FileDescriptorProto &file);
// Removes from a linked file what other libraries would refuse.
void clean(pb::FileDescriptorProto &file, const std::set<std::string> &missing_imports);
void move_last(pb::FileDescriptorProto &file, const std::set<std::string> &messages);
// The name of Confluent's option for the definitions that have this type of options.
std::string meta_option(const pb::Descriptor &options);

// One of google/protobuf, or null.
const pb::FileDescriptor *well_known_file(const std::string &name);
// A type of options of the library, with the fields that later releases added.
const pb::Descriptor &current_options(const pb::Descriptor &options);
// The text of one of google/type or confluent, or an empty one.
std::string common_file(const std::string &name);

struct Style {
    size_t max_bytes;
    cprotobuf_change change = CPROTOBUF_UNCHANGED;
    // By the full name of a message or a field.
    std::map<std::string, std::vector<std::string>> tags = {};
    bool normalize = false;
};

struct Linked {
    const pb::FileDescriptor &file;
    // Whether it is proto3, and was linked by proto2's rules.
    bool is_relaxed;
};

struct Printed {
    std::string text;
    // The types of maps and groups that precede a message that is written out.
    std::set<std::string> unwritten;
    bool has_newer_options = false;
};

Printed print(const Linked &linked, const Style &style);
std::string quoted(const std::string &text);
std::string default_json_name(const std::string &name);

} // namespace cprotobuf
