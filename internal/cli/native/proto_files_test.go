package native_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const (
	shopProto = `syntax = "proto3"; package shop.v1;
		import "common/money.proto"; import "google/protobuf/timestamp.proto"; import "validate/validate.proto";
		message Key { string id = 1; }
		message Order { int32 id = 1 [(validate.rules).int32.gt = 0]; common.Money total = 2;
			google.protobuf.Timestamp at = 3; }`
	moneyProto = "\ufeffsyntax = \"proto3\";\r\npackage common; import \"common/currency.proto\";\r\n" +
		"message Money { int32 cents = 1; Currency currency = 2; } message Key {}"
	currencyProto = `syntax = "proto3"; package common; enum Currency { EUR = 0; USD = 1; }`
	// orderFlags selects a message of the files of writeProtos.
	orderFlags = " --proto-file protos/shop/v1/order.proto --message Order"
)

// writeProtos changes to a new directory, and writes files that import each other.
func writeProtos(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"protos/shop/v1/order.proto": shopProto, "protos/common/money.proto": moneyProto,
		"protos/common/currency.proto": currencyProto, "elsewhere/order.proto": shopProto})
}

func writeFiles(t *testing.T, files map[string]string) {
	for path, content := range files {
		testkit.Check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		testkit.WriteFile(t, path, content)
	}
}

func TestProtoFile_encodes_and_decodes_without_a_schema_ID(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("orders", 1))
	writeProtos(t)
	const both = orderFlags + " --key-message Key"
	s.want(`{"id":"k"}={"id":7,"total":{"cents":5,"currency":"USD"}}`+"\n\n{}={}\n",
		"produce orders --key-separator ="+both)
	s.want(`{"key":{"id":"k"},"value":null}`, "produce orders --json"+both)
	var stored [][]byte
	for _, r := range b.Records(t, "orders", 3) {
		stored = append(stored, r.Key, r.Value)
	}
	expect.Equal(t, "keys and values", stored, [][]byte{[]byte("\x0a\x01k"), []byte("\x08\x07\x12\x04\x08\x05\x10\x01"),
		{}, {}, []byte("\x0a\x01k"), nil})

	const want = `{"id":"k"}	{"id":7,"total":{"cents":5,"currency":"USD"}}` + "\n" + `{"id":""}	{"id":0}` + "\n" +
		`{"id":"k"}	null` + "\n"
	for _, files := range []string{
		"--proto-file protos/shop/v1/order.proto",
		"--proto-file elsewhere/order.proto --proto-path elsewhere --proto-path protos",
		"--proto-file shop/v1/order.proto --proto-path protos",
		"--proto-file protos/common/money.proto --proto-file protos/shop/v1/order.proto",
	} {
		s.prints("consume orders --message shop.v1.Order --key-message v1.Key "+files, want)
	}

	s.want("", `produce money {"cents":5} --proto-file protos/shop/v1/order.proto --message Money`)
	s.prints("consume money --proto-file protos/shop/v1/order.proto --message common.Money",
		`{"cents":5,"currency":"EUR"}`+"\n")
}

func TestProtoFile_can_be_a_descriptor_set(t *testing.T) {
	s, _ := withRegistry(t)
	writeProtos(t)
	file := func(name, message, fieldType string, imports ...string) *descriptorpb.FileDescriptorProto {
		field := &descriptorpb.FieldDescriptorProto{Name: new("of"), Number: new(int32(1)), TypeName: &fieldType,
			Type:  descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(),
			Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()}
		return &descriptorpb.FileDescriptorProto{Name: &name, Syntax: new("proto3"), Dependency: imports,
			MessageType: []*descriptorpb.DescriptorProto{{Name: &message, Field: []*descriptorpb.FieldDescriptorProto{field}}}}
	}
	writeSet := func(path string, files ...*descriptorpb.FileDescriptorProto) {
		testkit.WriteFile(t, path, testkit.Must(proto.Marshal(&descriptorpb.FileDescriptorSet{File: files})))
	}
	sumFile := file("sum.proto", "Sum", ".common.Money", "common/money.proto")
	billFile := file("bill.proto", "Bill", ".Sum", "sum.proto")
	writeSet("protos/all.binpb", sumFile, billFile)
	const bill, flags = `{"of":{"of":{"cents":5,"currency":"EUR"}}}`, " --proto-file protos/all.binpb --message Bill"
	s.want(bill, "produce bills"+flags)
	s.prints("consume bills"+flags, bill+"\n")

	// A set can import the files of another one.
	writeSet("protos/sum.binpb", sumFile)
	writeSet("protos/bill.binpb", billFile)
	s.prints("consume bills --proto-file protos/bill.binpb --proto-file protos/sum.binpb --message Bill", bill+"\n")
}

func TestProtoFile_marks_other_records_and_an_export_imports_unchanged(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("orders", 1))
	writeProtos(t)
	b.ProduceText(t, "orders", "\x08\x01\x48\x01", "\x08\x02\x50\x01", "\xff", "\x0a\x01x", "")
	b.Produce(t, "orders", kbrokertest.NewRecord{})
	stored := func(topic string) string { return s.output("consume --bytes " + topic) }
	export := s.output("consume orders --json" + orderFlags)
	for topic, flags := range map[string]string{"copy": "", "encoded": orderFlags} {
		notices, err := s.feed(export, "produce --json "+topic+flags)
		expect.RequireNoError(t, "produce "+topic, err)
		expect.Equal(t, "a notice about IDs in "+notices, strings.Contains(notices, "schema ID"), false)
		expect.Equal(t, "records of "+topic, stored(topic), stored("orders"))
	}
	s.want(strings.ReplaceAll(export, `{"id":`, `{ "id": `), "produce formatted --json"+orderFlags)
	expect.Equal(t, "records of a formatted export", stored("formatted"), stored("orders"))
	s.fails(strings.Replace(export, `{"id":1}`, `{"id":9}`, 1), "produce edited --json"+orderFlags,
		"field 9 of shop.v1.Order")
	s.want(strings.Replace(export, `{"id":0}`, `{"id":9}`, 1), "produce edited --json"+orderFlags)
	s.want("", "consume edited"+orderFlags, `{"id":9}`+"\n")

	s.want(orderAvro, "schema add avro -")
	s.want("", `produce orders {"id":3} --schema avro`)
	lines := strings.Split(s.output("consume orders"+orderFlags), "\n")
	for _, i := range []int{2, 3} {
		lines[i], _, _ = strings.Cut(lines[i], ": ")
	}
	expect.Equal(t, "output", lines, []string{`{"id":1}`, `{"id":2}`, "base64:/w== (the data does not match shop.v1.Order",
		"base64:CgF4 (the data does not match shop.v1.Order", `{"id":0}`, "null", `{"id":3}`, ""})
	notices := s.notices("consume orders" + orderFlags)
	if strings.Count(notices, "\n") != 1 || !strings.Contains(notices, "field 9 of shop.v1.Order") {
		t.Errorf("notices: got %q, want one about field 9", notices)
	}
}

func TestProtoFile_does_not_turn_an_exported_record_into_another_message(t *testing.T) {
	s, _ := withRegistry(t, kbrokertest.Topic("copy", 1))
	writeProtos(t)
	writeFiles(t, map[string]string{
		"old.proto": `syntax = "proto3"; package old; message Order { int32 id = 1; } message Refund { int32 id = 1; }`})
	s.want("", `produce orders {"id":1} --proto-file old.proto --message Order`)
	s.want("", `produce refunds {"id":2} --proto-file old.proto --message Refund`)
	export := s.output("consume orders --json --proto-file old.proto --message Order") +
		s.output("consume refunds --json --proto-file old.proto --message Refund")

	s.fails(export, "produce copy --json"+orderFlags, "record 2", `"old.Refund"`, "shop.v1.Order", "omit --proto-file")
	s.want(strings.Replace(export, `"name":"old.Refund",`, "", 1), "produce copy --json"+orderFlags)
	s.prints("consume copy"+orderFlags, `{"id":1}`+"\n"+`{"id":1}`+"\n"+`{"id":2}`+"\n")
}

func TestProtoFile_fails_for_an_edition_only_if_the_message_needs_it(t *testing.T) {
	s, _ := withRegistry(t)
	t.Chdir(t.TempDir())
	file := func(message, fieldType string, imports ...string) *descriptorpb.FileDescriptorProto {
		m := &descriptorpb.DescriptorProto{Name: &message}
		if fieldType != "" {
			m.Field = []*descriptorpb.FieldDescriptorProto{{Name: new("of"), Number: new(int32(1)), TypeName: &fieldType,
				Type: descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum()}}
		}
		return &descriptorpb.FileDescriptorProto{Name: new(message + ".proto"), Syntax: new("proto3"), Dependency: imports,
			MessageType: []*descriptorpb.DescriptorProto{m}}
	}
	modern := file("Modern", "")
	modern.Syntax, modern.Edition = new("editions"), descriptorpb.Edition_EDITION_2024.Enum()
	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{modern, file("Plain", ""),
		file("Imports", "", "Modern.proto"), file("Uses", ".Modern", "Modern.proto"), file("Far", ".Uses", "Uses.proto")}}
	testkit.WriteFile(t, "all.binpb", testkit.Must(proto.Marshal(set)))
	testkit.WriteFile(t, "modern.proto", `edition = "2024"; export message Modern {}`)

	for _, message := range []string{"Plain", "Imports"} {
		s.want("", "produce t {} --proto-file all.binpb --message "+message)
	}
	for _, message := range []string{"Modern", "Uses", "Far"} {
		s.rejected("produce t {} --proto-file all.binpb --message "+message, "Modern.proto: edition 2024 isn't supported")
	}
	s.rejected("produce t {} --proto-file modern.proto --message Modern", "edition 2024 isn't supported")
}

func TestProtoFile_errors_come_before_anything_is_produced_or_committed(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "\x08\x01")
	writeProtos(t)
	writeFiles(t, map[string]string{"a.proto": `import "b.proto";`, "b.proto": `import "a.proto";`,
		"broken.proto": "message {", "other.proto": "package shop.v1; message Order {}", "binary": "\x00\x01\x02"})
	const file = " --proto-file protos/shop/v1/order.proto"
	const messages = "shop.v1.Key, shop.v1.Order, common.Money, common.Key"
	for flags, want := range map[string]string{
		file:                                     messages,
		file + " --message Ordr":                 messages,
		orderFlags + " --key-message K":          "--key-message: there is no message",
		orderFlags + " --proto-file other.proto": "several messages",
		file + " --proto-file protos/common/money.proto --message Key": "shop.v1.Key, common.Key",
		" --proto-file elsewhere/order.proto --message Order":          "--proto-path to the directory that contains common/",
		" --proto-file a.proto --message A":                            "cycle",
		" --proto-file broken.proto --message A":                       "broken.proto: line 1",
		" --proto-file binary --message A":                             "neither a descriptor set nor",
		" --proto-file none.proto --message A":                         "none.proto",
		orderFlags + " --proto-path a.proto":                           "not a directory",
		" --proto-path protos":                                         "requires --proto-file",
		" --message Order":                                             "--proto-file",
	} {
		s.rejected("consume orders --group audit"+flags, want)
		s.rejected("produce new {}"+flags, want)
	}
	s.rejected("consume orders --bytes"+orderFlags, "cannot be used with --bytes")
	s.rejected("produce new {} --schema s"+orderFlags, "cannot be used with --schema")
	s.rejected(`produce new {"id":1} {"sum":1}`+orderFlags, "value 2", "shop.v1.Order")
	s.rejected("produce new {} --key text --key-message Key"+orderFlags, "the key cannot be encoded")
	s.want("", "group", "No consumer groups.")
	s.rejected("consume new", "doesn't exist")
}
