package protobuf

import (
	"fmt"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// builtInFiles caches the built-in files by path. They are immutable.
var builtInFiles sync.Map

// builtIn returns a file that can be imported without a reference, or nil.
func builtIn(path string) (protoreflect.FileDescriptor, error) {
	if path == "google/protobuf/descriptor.proto" {
		return descriptorpb.File_google_protobuf_descriptor_proto, nil
	}
	if file, ok := builtInFiles.Load(path); ok {
		return file.(protoreflect.FileDescriptor), nil
	}
	text := builtInText(path)
	if text == "" {
		return nil, nil
	}
	s, err := Parse(text, nil)
	if err != nil {
		return nil, err
	}
	file, err := s.fileNamed(path)
	if err != nil {
		return nil, err
	}
	first, _ := builtInFiles.LoadOrStore(path, file)
	return first.(protoreflect.FileDescriptor), nil
}

// wellKnownFiles returns the files of Protobuf's own types, which an Any may hold although the schema doesn't import
// them.
func wellKnownFiles() (files []protoreflect.FileDescriptor) {
	for name := range strings.FieldsSeq("any api duration empty field_mask source_context struct timestamp type wrappers") {
		if file, err := builtIn("google/protobuf/" + name + ".proto"); err == nil {
			files = append(files, file)
		}
	}
	return files
}

// builtInText returns the declarations of a built-in file as clients ship it, without comments and options. It returns
// "" if the path is not that of a built-in file.
func builtInText(path string) string {
	name, isProto := strings.CutSuffix(path, ".proto")
	dir, name := name[:max(strings.LastIndexByte(name, '/'), 0)], name[strings.LastIndexByte(name, '/')+1:]
	var body string
	switch {
	case !isProto:
	case dir == "google/protobuf" && strings.HasSuffix(name, "_features"):
		return featuresText(name)
	case dir == "google/protobuf":
		body = wellKnownText(name)
	case dir == "google/type":
		body = commonText(name)
	default:
		body = confluentText(dir + "/" + name)
	}
	if body == "" {
		return ""
	}
	return `syntax = "proto3"; package ` + strings.ReplaceAll(dir, "/", ".") + ";\n" + body
}

// enumText declares an enum whose values start at 0.
func enumText(name, values string) string {
	text := "enum " + name + " {"
	for i, value := range strings.Fields(values) {
		text += fmt.Sprintf(" %s = %d;", value, i)
	}
	return text + " }\n"
}

func wellKnownText(name string) string {
	switch name {
	case "any":
		return `message Any { string type_url = 1; bytes value = 2; }`
	case "duration":
		return `message Duration { int64 seconds = 1; int32 nanos = 2; }`
	case "timestamp":
		return `message Timestamp { int64 seconds = 1; int32 nanos = 2; }`
	case "empty":
		return `message Empty {}`
	case "field_mask":
		return `message FieldMask { repeated string paths = 1; }`
	case "source_context":
		return `message SourceContext { string file_name = 1; }`
	case "struct":
		return enumText("NullValue", "NULL_VALUE") + `
			message Struct { map<string, Value> fields = 1; }
			message Value { oneof kind { NullValue null_value = 1; double number_value = 2; string string_value = 3;
				bool bool_value = 4; Struct struct_value = 5; ListValue list_value = 6; } }
			message ListValue { repeated Value values = 1; }`
	case "wrappers":
		var text string
		for name := range strings.FieldsSeq("Double Float Int64 UInt64 Int32 UInt32 Bool String Bytes") {
			text += fmt.Sprintf("message %sValue { %s value = 1; }\n", name, strings.ToLower(name))
		}
		return text
	case "api":
		return `import "google/protobuf/source_context.proto"; import "google/protobuf/type.proto";
			message Api { string name = 1; repeated Method methods = 2; repeated Option options = 3; string version = 4;
				SourceContext source_context = 5; repeated Mixin mixins = 6; Syntax syntax = 7; string edition = 8; }
			message Method { string name = 1; string request_type_url = 2; bool request_streaming = 3;
				string response_type_url = 4; bool response_streaming = 5; repeated Option options = 6; Syntax syntax = 7;
				string edition = 8; }
			message Mixin { string name = 1; string root = 2; }`
	case "type":
		return `import "google/protobuf/any.proto"; import "google/protobuf/source_context.proto";
			message Type { string name = 1; repeated Field fields = 2; repeated string oneofs = 3;
				repeated Option options = 4; SourceContext source_context = 5; Syntax syntax = 6; string edition = 7; }
			message Field { Kind kind = 1; Cardinality cardinality = 2; int32 number = 3; string name = 4;
				string type_url = 6; int32 oneof_index = 7; bool packed = 8; repeated Option options = 9;
				string json_name = 10; string default_value = 11; ` +
			enumText("Kind", `TYPE_UNKNOWN TYPE_DOUBLE TYPE_FLOAT TYPE_INT64 TYPE_UINT64 TYPE_INT32 TYPE_FIXED64
				TYPE_FIXED32 TYPE_BOOL TYPE_STRING TYPE_GROUP TYPE_MESSAGE TYPE_BYTES TYPE_UINT32 TYPE_ENUM TYPE_SFIXED32
				TYPE_SFIXED64 TYPE_SINT32 TYPE_SINT64`) +
			enumText("Cardinality", "CARDINALITY_UNKNOWN CARDINALITY_OPTIONAL CARDINALITY_REQUIRED CARDINALITY_REPEATED") + `}
			message Enum { string name = 1; repeated EnumValue enumvalue = 2; repeated Option options = 3;
				SourceContext source_context = 4; Syntax syntax = 5; string edition = 6; }
			message EnumValue { string name = 1; int32 number = 2; repeated Option options = 3; }
			message Option { string name = 1; Any value = 2; } ` +
			enumText("Syntax", "SYNTAX_PROTO2 SYNTAX_PROTO3 SYNTAX_EDITIONS")
	}
	return ""
}

func featuresText(name string) string {
	const head = `syntax = "proto2"; package pb; import "google/protobuf/descriptor.proto"; `
	switch name {
	case "cpp_features":
		return head + `extend google.protobuf.FeatureSet { optional CppFeatures cpp = 1000; }
			message CppFeatures { optional bool legacy_closed_enum = 1; optional StringType string_type = 2; ` +
			enumText("StringType", "STRING_TYPE_UNKNOWN VIEW CORD STRING") + "}"
	case "go_features":
		return head + `extend google.protobuf.FeatureSet { optional GoFeatures go = 1002; }
			message GoFeatures { optional bool legacy_unmarshal_json_enum = 1; optional APILevel api_level = 2; ` +
			enumText("APILevel", "API_LEVEL_UNSPECIFIED API_OPEN API_HYBRID API_OPAQUE") + "}"
	case "java_features":
		return head + `extend google.protobuf.FeatureSet { optional JavaFeatures java = 1001; }
			message JavaFeatures { optional bool legacy_closed_enum = 1; optional Utf8Validation utf8_validation = 2; ` +
			enumText("Utf8Validation", "UTF8_VALIDATION_UNKNOWN DEFAULT VERIFY") + "}"
	}
	return ""
}

func commonText(name string) string {
	switch name {
	case "calendar_period":
		return enumText("CalendarPeriod", "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR")
	case "color":
		return `import "google/protobuf/wrappers.proto";
			message Color { float red = 1; float green = 2; float blue = 3; google.protobuf.FloatValue alpha = 4; }`
	case "date":
		return `message Date { int32 year = 1; int32 month = 2; int32 day = 3; }`
	case "datetime":
		return `import "google/protobuf/duration.proto";
			message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5;
				int32 seconds = 6; int32 nanos = 7;
				oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }
			message TimeZone { string id = 1; string version = 2; }`
	case "dayofweek":
		return enumText("DayOfWeek", "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY")
	case "decimal":
		return `message Decimal { string value = 1; }`
	case "expr":
		return `message Expr { string expression = 1; string title = 2; string description = 3; string location = 4; }`
	case "fraction":
		return `message Fraction { int64 numerator = 1; int64 denominator = 2; }`
	case "interval":
		return `import "google/protobuf/timestamp.proto";
			message Interval { google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }`
	case "latlng":
		return `message LatLng { double latitude = 1; double longitude = 2; }`
	case "localized_text":
		return `message LocalizedText { string text = 1; string language_code = 2; }`
	case "money":
		return `message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }`
	case "month":
		return enumText("Month", `MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER
			NOVEMBER DECEMBER`)
	case "phone_number":
		return `message PhoneNumber { oneof kind { string e164_number = 1; ShortCode short_code = 2; }
			string extension = 3; message ShortCode { string region_code = 1; string number = 2; } }`
	case "postal_address":
		return `message PostalAddress { int32 revision = 1; string region_code = 2; string language_code = 3;
			string postal_code = 4; string sorting_code = 5; string administrative_area = 6; string locality = 7;
			string sublocality = 8; repeated string address_lines = 9; repeated string recipients = 10;
			string organization = 11; }`
	case "quaternion":
		return `message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }`
	case "timeofday":
		return `message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }`
	}
	return ""
}

func confluentText(name string) string {
	switch name {
	case "confluent/meta":
		return `import "google/protobuf/descriptor.proto";
			message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3;
				repeated Rule rules = 4; }
			message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
			extend google.protobuf.FileOptions { Meta file_meta = 1088; }
			extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
			extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
			extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
			extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`
	case "confluent/type/decimal":
		return `message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`
	case "confluent/type/variant":
		return `message Variant { bytes metadata = 1; bytes value = 2; }`
	case "confluent/types/decimal": // an alternative path that the Python and Go clients have used
		return `import public "confluent/type/decimal.proto";`
	}
	return ""
}
