// The files that a schema may import without a reference.
#include <google/protobuf/any.pb.h>
#include <google/protobuf/api.pb.h>
#include <google/protobuf/duration.pb.h>
#include <google/protobuf/empty.pb.h>
#include <google/protobuf/field_mask.pb.h>
#include <google/protobuf/source_context.pb.h>
#include <google/protobuf/struct.pb.h>
#include <google/protobuf/timestamp.pb.h>
#include <google/protobuf/type.pb.h>
#include <google/protobuf/wrappers.pb.h>

#include "internal.h"

namespace cprotobuf {
namespace {

// The names and numbers of Google's common types, and of those in Confluent's Python client. Both
// are published under the Apache License 2.0.
constexpr struct {
    const char *name, *package, *definitions;
} common_files[] = {
    {"google/type/calendar_period.proto", "google.type",
     "enum CalendarPeriod { CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2; FORTNIGHT "
     "= 3; MONTH = 4; QUARTER = 5; HALF = 6; YEAR = 7; }"},
    {"google/type/color.proto", "google.type",
     "import \"google/protobuf/wrappers.proto\"; message Color { float red = 1; float green "
     "= 2; float blue = 3; google.protobuf.FloatValue alpha = 4; }"},
    {"google/type/date.proto", "google.type",
     "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"},
    {"google/type/datetime.proto", "google.type",
     "import \"google/protobuf/duration.proto\"; message DateTime { int32 year = 1; int32 "
     "month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5; int32 seconds = 6; "
     "int32 nanos = 7; oneof time_offset { google.protobuf.Duration utc_offset = 8; "
     "TimeZone time_zone = 9; } } message TimeZone { string id = 1; string version = 2; }"},
    {"google/type/dayofweek.proto", "google.type",
     "enum DayOfWeek { DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = "
     "3; THURSDAY = 4; FRIDAY = 5; SATURDAY = 6; SUNDAY = 7; }"},
    {"google/type/decimal.proto", "google.type",
     "message Decimal { string value = 1; }"},
    {"google/type/expr.proto", "google.type",
     "message Expr { string expression = 1; string title = 2; string description = 3; "
     "string location = 4; }"},
    {"google/type/fraction.proto", "google.type",
     "message Fraction { int64 numerator = 1; int64 denominator = 2; }"},
    {"google/type/interval.proto", "google.type",
     "import \"google/protobuf/timestamp.proto\"; message Interval { "
     "google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }"},
    {"google/type/latlng.proto", "google.type",
     "message LatLng { double latitude = 1; double longitude = 2; }"},
    {"google/type/localized_text.proto", "google.type",
     "message LocalizedText { string text = 1; string language_code = 2; }"},
    {"google/type/money.proto", "google.type",
     "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }"},
    {"google/type/month.proto", "google.type",
     "enum Month { MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4;"
     " MAY = 5; JUNE = 6; JULY = 7; AUGUST = 8; SEPTEMBER = 9; OCTOBER = 10; NOVEMBER = "
     "11; DECEMBER = 12; }"},
    {"google/type/phone_number.proto", "google.type",
     "message PhoneNumber { message ShortCode { string region_code = 1; string number = 2;"
     " } oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension"
     " = 3; }"},
    {"google/type/postal_address.proto", "google.type",
     "message PostalAddress { int32 revision = 1; string region_code = 2; string "
     "language_code = 3; string postal_code = 4; string sorting_code = 5; string "
     "administrative_area = 6; string locality = 7; string sublocality = 8; repeated "
     "string address_lines = 9; repeated string recipients = 10; string organization = 11;"
     " }"},
    {"google/type/quaternion.proto", "google.type",
     "message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }"},
    {"google/type/timeofday.proto", "google.type",
     "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 "
     "nanos = 4; }"},
    {"confluent/meta.proto", "confluent",
     "import \"google/protobuf/descriptor.proto\"; message Meta { string doc = 1; "
     "map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }"
     " message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; } "
     "extend google.protobuf.FileOptions { Meta file_meta = 1088; } extend "
     "google.protobuf.MessageOptions { Meta message_meta = 1088; } extend "
     "google.protobuf.FieldOptions { Meta field_meta = 1088; } extend "
     "google.protobuf.EnumOptions { Meta enum_meta = 1088; } extend "
     "google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }"},
    {"confluent/type/decimal.proto", "confluent.type",
     "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }"},
    {"confluent/type/variant.proto", "confluent.type",
     "message Variant { bytes metadata = 1; bytes value = 2; }"},
};

// What descriptor.proto has gained for options since 3.21; it is published under a BSD license.
constexpr char newer_options[] = R"(
enum Edition {
  EDITION_UNKNOWN = 0; EDITION_LEGACY = 900; EDITION_PROTO2 = 998; EDITION_PROTO3 = 999;
  EDITION_2023 = 1000; EDITION_2024 = 1001; EDITION_2026 = 1002; EDITION_UNSTABLE = 9999;
  EDITION_MAX = 2147483647;
}
message FeatureSet {
  enum FieldPresence { FIELD_PRESENCE_UNKNOWN = 0; EXPLICIT = 1; IMPLICIT = 2; LEGACY_REQUIRED = 3; }
  enum EnumType { ENUM_TYPE_UNKNOWN = 0; OPEN = 1; CLOSED = 2; }
  enum RepeatedFieldEncoding { REPEATED_FIELD_ENCODING_UNKNOWN = 0; PACKED = 1; EXPANDED = 2; }
  enum Utf8Validation { UTF8_VALIDATION_UNKNOWN = 0; VERIFY = 2; NONE = 3; }
  enum MessageEncoding { MESSAGE_ENCODING_UNKNOWN = 0; LENGTH_PREFIXED = 1; DELIMITED = 2; }
  enum JsonFormat { JSON_FORMAT_UNKNOWN = 0; ALLOW = 1; LEGACY_BEST_EFFORT = 2; }
  optional FieldPresence field_presence = 1; optional EnumType enum_type = 2;
  optional RepeatedFieldEncoding repeated_field_encoding = 3;
  optional Utf8Validation utf8_validation = 4; optional MessageEncoding message_encoding = 5;
  optional JsonFormat json_format = 6; extensions 1000 to 10000;
}
message FileOptions { optional FeatureSet features = 50; }
message MessageOptions {
  optional bool deprecated_legacy_json_field_conflicts = 11; optional FeatureSet features = 12;
}
message FieldOptions {
  enum OptionRetention { RETENTION_UNKNOWN = 0; RETENTION_RUNTIME = 1; RETENTION_SOURCE = 2; }
  enum OptionTargetType {
    TARGET_TYPE_UNKNOWN = 0; TARGET_TYPE_FILE = 1; TARGET_TYPE_EXTENSION_RANGE = 2;
    TARGET_TYPE_MESSAGE = 3; TARGET_TYPE_FIELD = 4; TARGET_TYPE_ONEOF = 5; TARGET_TYPE_ENUM = 6;
    TARGET_TYPE_ENUM_ENTRY = 7; TARGET_TYPE_SERVICE = 8; TARGET_TYPE_METHOD = 9;
  }
  message EditionDefault { optional Edition edition = 3; optional string value = 2; }
  message FeatureSupport {
    optional Edition edition_introduced = 1; optional Edition edition_deprecated = 2;
    optional string deprecation_warning = 3; optional Edition edition_removed = 4;
    optional string removal_error = 5;
  }
  optional bool debug_redact = 16; optional OptionRetention retention = 17;
  repeated OptionTargetType targets = 19; repeated EditionDefault edition_defaults = 20;
  optional FeatureSet features = 21; optional FeatureSupport feature_support = 22;
}
message OneofOptions { optional FeatureSet features = 1; }
message EnumOptions {
  optional bool deprecated_legacy_json_field_conflicts = 6; optional FeatureSet features = 7;
}
message EnumValueOptions {
  optional FeatureSet features = 2; optional bool debug_redact = 3;
  optional FieldOptions.FeatureSupport feature_support = 4;
}
message ServiceOptions { optional FeatureSet features = 34; }
message MethodOptions { optional FeatureSet features = 35; }
message ExtensionRangeOptions {
  message Declaration {
    optional int32 number = 1; optional string full_name = 2; optional string type = 3;
    optional bool reserved = 5; optional bool repeated = 6;
  }
  enum VerificationState { DECLARATION = 0; UNVERIFIED = 1; }
  repeated Declaration declaration = 2; optional VerificationState verification = 3;
  optional FeatureSet features = 50;
})";

// The linker encodes options by the definitions in its pool, if it has them, and else by the library's.
const pb::FileDescriptor &current_descriptor_file() {
    static const pb::FileDescriptor *built = [] {
        pb::FileDescriptorProto file, added = parse_text(newer_options);
        pb::FileDescriptorProto::descriptor()->file()->CopyTo(&file);
        file.mutable_enum_type()->MergeFrom(added.enum_type());
        for (const pb::DescriptorProto &type : added.message_type()) {
            auto *old = pb::FileDescriptorProto::descriptor()->file()->FindMessageTypeByName(type.name());
            (old ? file.mutable_message_type(old->index()) : file.add_message_type())->MergeFrom(type);
        }
        static auto *pool = new pb::DescriptorPool();
        return pool->BuildFile(file);
    }();
    if (!built) throw Refusal{CPROTOBUF_INVALID, "", "this build has a libprotobuf other than 3.21"};
    return *built;
}

} // namespace

const pb::Descriptor &current_options(const pb::Descriptor &options) {
    return *current_descriptor_file().FindMessageTypeByName(options.name());
}

const pb::FileDescriptor *well_known_file(const std::string &name) {
    if (name == "google/protobuf/descriptor.proto") return &current_descriptor_file();
    // Naming a type of each file makes the linker take it from the static library.
    for (const pb::Descriptor *type :
         {pb::Any::descriptor(), pb::Api::descriptor(), pb::Duration::descriptor(),
          pb::Empty::descriptor(), pb::FieldMask::descriptor(),
          pb::SourceContext::descriptor(), pb::Struct::descriptor(), pb::Timestamp::descriptor(),
          pb::Type::descriptor(), pb::BoolValue::descriptor()}) {
        if (type->file()->name() == name) return type->file();
    }
    return nullptr;
}

std::string common_file(const std::string &name) {
    for (const auto &file : common_files) {
        if (name != file.name) continue;
        return std::string("syntax = \"proto3\"; package ") + file.package + "; " + file.definitions;
    }
    return "";
}

} // namespace cprotobuf
