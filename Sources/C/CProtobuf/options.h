#pragma once
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/text_format.h>

#include "internal.h"

namespace cprotobuf {

using Field = pb::FieldDescriptor;
using Fields = std::vector<const Field *>;
using Strings = std::vector<std::string>;

// Prints the options of a file's definitions.
class OptionPrinter {
public:
    OptionPrinter(const pb::FileDescriptor &file, const Style &style);

    // Appends each as `name = value`: the library's own, then the others in the order of their numbers,
    // then those that are only text. `scope` is the definition's full name.
    Strings operator()(const pb::Message &set, const std::string &scope, Strings list = {});

    // Whether the library alone would refuse one that was printed.
    bool has_newer = false;

private:
    std::string option_name(const Field &option, std::string scope);
    void add_option(const pb::Message &set, const Field &option, const std::string &scope, Strings &list);
    std::unique_ptr<pb::Message> with_unknown_read(const pb::Message &set, const std::string &scope);
    void remove_tags(pb::Message &set, const std::string &meta_name);

    const pb::FileDescriptor &file;
    const Style &style;
    pb::DynamicMessageFactory factory;
    pb::TextFormat::Printer values;
};

} // namespace cprotobuf
