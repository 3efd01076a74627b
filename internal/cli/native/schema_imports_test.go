package native_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const orderWithImports = " protos/shop/v1/order.proto --proto-path protos"

// subjects returns the subjects with their latest versions.
func (s shell) subjects() (all []string) {
	s.t.Helper()
	for _, line := range strings.Split(strings.TrimSpace(s.output("schema list")), "\n")[1:] {
		all = append(all, strings.Join(strings.Fields(line)[:2], " "))
	}
	return all
}

func TestSchemaAdd_registers_imports_recursively_and_once(t *testing.T) {
	s, _ := withRegistry(t)
	writeProtos(t)
	s.want("", "schema check orders-value"+orderWithImports, "is compatible")
	expect.Equal(t, "subjects after check", s.subjects(), nil)
	for range 2 {
		s.want("", "schema add orders-value"+orderWithImports, "Registered orders-value version 1")
		expect.Equal(t, "subjects", s.subjects(),
			[]string{"common/currency.proto 1", "common/money.proto 1", "orders-value 1"})
	}
	const order = `{"id":7,"total":{"cents":5,"currency":"USD"}}`
	s.want(order, "produce orders --schema orders-value --message Order")
	s.prints("consume orders", order+"\n")

	writeFiles(t, map[string]string{"protos/common/currency.proto": strings.Replace(currencyProto, "}", "GBP = 2; }", 1)})
	s.want("", "schema check orders-value"+orderWithImports, "is compatible")
	expect.Equal(t, "subjects after check", s.subjects(),
		[]string{"common/currency.proto 1", "common/money.proto 1", "orders-value 1"})
	s.want("", "schema add orders-value"+orderWithImports, "common/currency.proto version 2", "orders-value version 2")

	// The earlier files refer to the earlier versions.
	writeProtos(t)
	s.prints("schema add orders-value"+orderWithImports, "Registered orders-value version 1 (Protobuf, ID 3).\n")
}

func TestSchemaAdd_puts_imports_into_the_context_and_prefers_explicit_references(t *testing.T) {
	s, _ := withRegistry(t)
	writeProtos(t)
	s.want("", "schema add :.shop:currencies protos/common/currency.proto")
	writeFiles(t, map[string]string{"protos/common/currency.proto": "not read"})
	s.want("", "schema add :.shop:orders-value"+orderWithImports+" --reference common/currency.proto=currencies:1")
	expect.Equal(t, "subjects", s.subjects(),
		[]string{":.shop:common/money.proto 1", ":.shop:currencies 1", ":.shop:orders-value 1"})
	s.want("", "schema show :.shop:common/money.proto --json", `"subject":"currencies","version":1`)
}

func TestSchemaAdd_registers_nothing_if_a_file_is_broken_or_incompatible(t *testing.T) {
	s, b := withRegistry(t)
	writeProtos(t)
	s.want("", "schema add orders-value"+orderWithImports)
	before := s.subjects()
	for _, test := range []struct{ path, content, want string }{
		{"common/money.proto", "message {", "money.proto: line 1"},
		{"common/money.proto", strings.Replace(moneyProto, "int32", "Cents", 1), "Cents"},
		{"shop/v1/order.proto", strings.Replace(shopProto, "string", "text", 1), "order.proto: "},
		{"shop/v1/order.proto", strings.Replace(shopProto, "common/money", "money", 1), "--proto-path to the directory"},
		{"common/money.proto", strings.Replace(moneyProto, "int32", "string", 1), "incompatible with common/money.proto"},
		{"shop/v1/order.proto", strings.Replace(shopProto, "string", "int32", 1), "incompatible with orders-value"},
	} {
		writeProtos(t)
		writeFiles(t, map[string]string{"protos/" + test.path: test.content,
			"protos/common/currency.proto": currencyProto + " message New {}"})
		s.rejected("schema check orders-value"+orderWithImports, test.want)
		s.rejected("schema add orders-value"+orderWithImports, test.want)
		expect.Equal(t, "subjects after "+test.want, s.subjects(), before)
	}

	setLevel(t, b, "orders-value", "NONE")
	s.want("", "schema add orders-value"+orderWithImports, "orders-value version 2")
}

func setLevel(t *testing.T, b *kbrokertest.Broker, subject, level string) {
	status, _ := testkit.HTTP(t, http.MethodPut, "http://"+b.HTTPAddr()+"/registry/config/"+subject,
		`{"compatibility":"`+level+`"}`)
	expect.RequireEqual(t, "status of setting the level", status, http.StatusOK)
}

func TestSchema_names_the_option_for_a_missing_import(t *testing.T) {
	s, _ := withRegistry(t)
	writeProtos(t)
	s.want(orderProto, "schema add existing -")
	for _, command := range []string{"add new", "check new", "add existing", "check existing"} {
		s.rejected("schema "+command+" protos/shop/v1/order.proto", "--proto-path", "common/money.proto")
	}
	s.fails(orderAvro, "schema add avro - --proto-path protos", "requires a Protobuf schema")
}
