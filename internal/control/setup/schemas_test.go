package setup_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// project is a directory with a setup file that is edited between the starts of one broker.
type project struct {
	t            *testing.T
	dir, dataDir string
	profile      string
	log          *testkit.Output // of the last start
}

func newProject(t *testing.T) *project {
	return &project{t: t, dir: t.TempDir(), dataDir: t.TempDir(), profile: "dev"}
}

func (p *project) write(name, content string) {
	path := filepath.Join(p.dir, name)
	testkit.Check(p.t, os.MkdirAll(filepath.Dir(path), 0o700))
	testkit.WriteFile(p.t, path, content)
}

func (p *project) start(file string) (*localcluster.Cluster, error) {
	p.write("kafka.yaml", file)
	s := spec(filepath.Join(p.dir, "kafka.yaml"), p.dataDir)
	s.Settings, p.log = nil, new(testkit.Output)
	s.Flags["profile"], s.Flags["http"], s.Flags["control"] = []string{p.profile}, []string{"127.0.0.1:0"}, []string{"on"}
	s.Logger = slog.New(slog.NewTextHandler(p.log, nil))
	return localcluster.Start(p.t.Context(), s)
}

// run starts the broker, calls do, and stops the broker.
func (p *project) run(file string, do func(*localcluster.Cluster)) {
	p.t.Helper()
	c, err := p.start(file)
	expect.RequireNoError(p.t, "start", err)
	defer c.Close()
	do(c)
}

// has starts and stops the broker, and compares its topics. The end offset of _schemas counts the versions.
func (p *project) has(file, want string) {
	p.t.Helper()
	p.run(file, func(c *localcluster.Cluster) {
		p.t.Helper()
		expect.Equal(p.t, "contents", contents(p.t, c), want+", 0 ACLs")
	})
}

func (p *project) fails(file string, parts ...string) {
	p.t.Helper()
	c, err := p.start(file)
	if err == nil {
		c.Close()
	}
	for _, part := range parts {
		expect.ErrorContains(p.t, "start", err, part)
	}
}

func (p *project) logged(parts ...string) {
	p.t.Helper()
	for _, part := range parts {
		if !strings.Contains(p.log.String(), part) {
			p.t.Errorf("the log lacks %q:\n%s", part, p.log)
		}
	}
}

func (p *project) didNotLog(part string) {
	p.t.Helper()
	if strings.Contains(p.log.String(), part) {
		p.t.Errorf("the log has %q:\n%s", part, p.log)
	}
}

func (p *project) firstValue(c *localcluster.Cluster, topic string) string {
	d := testkit.Must(c.Control().Records(p.t.Context(), control.RecordFilter{Topic: topic, Count: 1}))[0].DecodedValue
	return fmt.Sprint(d.SchemaID, " ", string(d.JSON))
}

func (p *project) callRegistry(c *localcluster.Cluster, method, path, body string) string {
	status, response := testkit.HTTP(p.t, method, "http://"+c.Broker(1).HTTPAddr().String()+"/registry"+path, body)
	expect.RequireEqual(p.t, path+": "+response, status, http.StatusOK)
	return strings.TrimSpace(response)
}

// orders returns a setup file whose schema has more fields, and that has more topics.
func orders(fields, topics string) string {
	return `schemas: [{subject: orders,
  schema: {type: record, name: Order, fields: [{name: id, type: int}` + fields + `]}}]
topics: [{name: old, valueSchema: orders, records: {value: {id: 1}}}` + topics + "]"
}

const (
	optionalNote = `, {name: note, type: string, default: ""}`
	requiredNote = `, {name: note, type: string}`
	newTopic     = `, {name: new, valueSchema: orders, records: {value: {id: 2, note: hi}}}`
)

func TestApply_registers_an_edited_schema_in_the_dev_profile(t *testing.T) {
	p := newProject(t)
	p.has(orders("", ""), "_schemas 1, old 1")
	p.fails(orders(optionalNote, strings.Replace(newTopic, "note", "nose", 1)), "topics[1].records")
	p.has(orders("", ""), "_schemas 1, old 1")
	for range 2 {
		p.run(orders(optionalNote, newTopic), func(c *localcluster.Cluster) {
			expect.Equal(t, "contents", contents(t, c), "_schemas 2, new 1, old 1, 0 ACLs")
			expect.Equal(t, "the existing record", p.firstValue(c, "old"), `1 {"id":1}`)
			expect.Equal(t, "the new record", p.firstValue(c, "new"), `2 {"id":2,"note":"hi"}`)
		})
	}

	for _, p.profile = range []string{"dev", "production"} {
		topic := ", {name: " + p.profile + ", valueSchema: orders, records: {value: {id: 3}}}"
		p.run(orders("", topic), func(c *localcluster.Cluster) {
			expect.Equal(t, "a record of the file's earlier schema", p.firstValue(c, p.profile), `1 {"id":3}`)
		})
	}
}

func TestApply_shares_no_ID_of_an_edited_schema_in_a_reset_that_keeps_schemas(t *testing.T) {
	p := newProject(t)
	p.has(orders("", ""), "_schemas 1, old 1")
	p.run(orders(optionalNote, newTopic), func(c *localcluster.Cluster) {
		for range 2 {
			testkit.Must(c.Control().Reset(t.Context(), control.ResetRequest{Keep: []string{control.KeepSchemas}}))
			expect.Equal(t, "the record", p.firstValue(c, "new"), `2 {"id":2,"note":"hi"}`)
			expect.Equal(t, "the uses of the former ID", p.callRegistry(c, "GET", "/schemas/ids/1/versions", ""),
				`[{"subject":"orders","version":1}]`)
			p.callRegistry(c, "GET", "/schemas/ids/1", "")
		}
	})
}

func TestApply_registers_no_edited_schema_in_the_production_profile(t *testing.T) {
	p := newProject(t)
	p.profile = "production"
	p.has(orders("", ""), "_schemas 1, old 1")
	p.has(orders(optionalNote, ""), "_schemas 1, old 1")
	p.logged("subject orders exists without this schema")
	p.fails(orders(optionalNote, newTopic), "topics[1].records")
}

func TestApply_starts_although_an_edited_schema_is_rejected(t *testing.T) {
	const advice = "POST /v1/reset applies it, but erases all data"
	p := newProject(t)
	p.has(orders("", ""), "_schemas 1, old 1")
	p.has(orders(", {name: note, type: strnig}", ""), "_schemas 1, old 1")
	p.logged("strnig", advice)
	p.run(orders(requiredNote, newTopic+", {name: plain}"), func(c *localcluster.Cluster) {
		expect.Equal(t, "contents", contents(t, c), "_schemas 1, old 1, plain 0, 0 ACLs")
		p.logged("incompatible", advice, "topic=new")
		p.callRegistry(c, http.MethodPut, "/mode/orders", `{"mode": "READONLY"}`)
	})
	p.fails(orders(requiredNote, ", {name: plain2, records: {partition: 5}}"), "has no partition 5")

	p.run(orders(optionalNote, newTopic), func(c *localcluster.Cluster) {
		p.logged("read-only", advice)
		testkit.Must(c.Control().Reset(t.Context(), control.ResetRequest{}))
		expect.Equal(t, "the new record after a reset", p.firstValue(c, "new"), `2 {"id":2,"note":"hi"}`)
	})
}

const (
	billProto  = `syntax = "proto3"; import "common/money.proto"; message Bill { Money sum = 1; }`
	moneyProto = `syntax = "proto3"; import "common/unit.proto"; import "google/type/date.proto"; import "options.proto";
		message Money { Unit unit = 1; }`
	unitProto = `syntax = "proto3"; enum Unit { EUR = 0; }`
	bills     = `schemas:
  - {subject: bills, schema: protos/bill.proto, protoPath: protos}
  - {subject: refunds, schema: protos/bill.proto, protoPath: [., protos]}
topics:
  - {name: bills, valueSchema: bills, records: {value: {sum: {unit: EUR}}}}
`
)

func projectWithImports(t *testing.T) *project {
	p := newProject(t)
	p.write("protos/bill.proto", billProto)
	p.write("protos/common/money.proto", moneyProto)
	p.write("protos/common/unit.proto", unitProto)
	return p
}

func TestApply_registers_the_imports_in_a_protoPath(t *testing.T) {
	p := projectWithImports(t)
	p.fails(strings.Replace(bills, ", protoPath: protos", "", 1), "Set protoPath to the directory that contains common/")
	p.fails(strings.Replace(bills, "protoPath: protos", "protoPath: none", 1), "schemas[0].protoPath: ")
	p.write("protos/common/money.proto", strings.Replace(moneyProto, "Unit unit", "Unti unit", 1))
	p.fails(bills, "money.proto: ", "Unti")
	p.run("{}", func(c *localcluster.Cluster) { expect.Equal(t, "after the errors", contents(t, c), "0 ACLs") })

	p.write("protos/common/money.proto", moneyProto)
	p.has(bills, "_schemas 4, bills 1")
	p.has(bills, "_schemas 4, bills 1")

	p.write("protos/common/unit.proto", strings.Replace(unitProto, "}", "USD = 1; }", 1))
	dollars := bills + "  - {name: dollars, valueSchema: bills, records: {value: {sum: {unit: USD}}}}"
	p.has(dollars, "_schemas 8, bills 1, dollars 1")

	// The earlier files refer to the earlier versions.
	p.write("protos/common/unit.proto", unitProto)
	p.has(bills, "_schemas 8, bills 1, dollars 1")
}

func TestApply_starts_although_a_new_subject_needs_a_rejected_import(t *testing.T) {
	p := projectWithImports(t)
	p.has(bills, "_schemas 4, bills 1")
	p.write("protos/common/money.proto", `syntax = "proto3"; message Money { string unit = 1; } message Tax {}`)
	p.write("protos/tax.proto", strings.Replace(billProto, "Money", "Tax", 1))
	p.has(bills+"---\nschemas: {subject: taxes, schema: protos/tax.proto, protoPath: protos}", "_schemas 4, bills 1")
	p.logged("subject=common/money.proto", "subject=taxes")
}

func TestApply_registers_no_import_of_a_broken_edit(t *testing.T) {
	p := projectWithImports(t)
	p.has(bills, "_schemas 4, bills 1")
	p.write("protos/common/unit.proto", strings.Replace(unitProto, "}", "USD = 1; }", 1))
	for content, reason := range map[string]string{billProto + " {": "syntax error",
		billProto + " message Bill {}": "twice"} {
		p.write("protos/bill.proto", content)
		p.has(bills, "_schemas 4, bills 1")
		p.logged(reason)
	}
}

func TestApply_puts_imports_into_the_context_and_prefers_explicit_references(t *testing.T) {
	p := projectWithImports(t)
	p.run(`schemas:
  - {subject: ":.shop:units", schema: protos/common/unit.proto}
  - {subject: ":.shop:bills", schema: protos/bill.proto, protoPath: protos,
     references: {name: common/unit.proto, subject: units}}`, func(c *localcluster.Cluster) {
		expect.Equal(t, "subjects", p.callRegistry(c, http.MethodGet, "/subjects", ""),
			`[":.shop:bills",":.shop:common/money.proto",":.shop:units"]`)
	})
}

const (
	money         = `{"type": "record", "name": "Money", "fields": [{"name": "sum", "type": "int"}]}`
	moneyWithUnit = `{"type": "record", "name": "Money", "fields": [{"name": "sum", "type": "int"},
		{"name": "unit", "type": "string", "default": ""}]}`
	bill         = `{"type": "record", "name": "Bill", "fields": [{"name": "total", "type": "Money"}]}`
	billWithNote = `{"type": "record", "name": "Bill", "fields": [{"name": "total", "type": "Money"},
		{"name": "note", "type": "string", "default": ""}]}`
	billsOfMoney = `schemas:
  - {subject: money, schema: money.avsc}
  - {subject: bills, schema: bill.avsc, references: {name: Money, subject: money}}`
)

func (p *project) hasVersions(c *localcluster.Cluster, subject, want string) {
	p.t.Helper()
	got := p.callRegistry(c, http.MethodGet, "/subjects/"+subject+"/versions", "")
	expect.Equal(p.t, "the versions of "+subject, got, want)
}

func (p *project) hasReference(c *localcluster.Cluster, subject string, version int) {
	p.t.Helper()
	latest := p.callRegistry(c, http.MethodGet, "/subjects/"+subject+"/versions/latest", "")
	if want := fmt.Sprintf(`"subject":"money","version":%d}]`, version); !strings.Contains(latest, want) {
		p.t.Errorf("the latest version of %s lacks %s: %s", subject, want, latest)
	}
}

func TestApply_keeps_a_services_later_versions_of_a_schema_and_its_reference(t *testing.T) {
	for _, context := range []string{"", ":.shop:"} {
		p := newProject(t)
		p.write("money.avsc", money)
		p.write("bill.avsc", bill)
		file := strings.NewReplacer("subject: money,", `subject: "`+context+`money",`,
			"subject: bills,", `subject: "`+context+`bills",`).Replace(billsOfMoney)
		p.run(file, func(c *localcluster.Cluster) {
			p.callRegistry(c, http.MethodPost, "/subjects/"+context+"money/versions",
				fmt.Sprintf(`{"schema": %q}`, moneyWithUnit))
			p.callRegistry(c, http.MethodPost, "/subjects/"+context+"bills/versions",
				fmt.Sprintf(`{"schema": %q, "references": [{"name": "Money", "subject": "money", "version": 2}]}`,
					billWithNote))
		})
		for _, p.profile = range []string{"dev", "production"} {
			p.run(file, func(c *localcluster.Cluster) {
				p.hasVersions(c, context+"bills", "[1,2]")
				p.didNotLog("exists without this schema")
			})
		}
	}
}

func TestApply_resolves_a_reference_to_the_previous_entry_unless_it_has_a_version(t *testing.T) {
	p := newProject(t)
	p.write("money.avsc", money)
	p.write("unit.avsc", moneyWithUnit)
	p.write("bill.avsc", bill)
	const file = billsOfMoney + `
  - {subject: money, schema: unit.avsc}
  - {subject: refunds, schema: bill.avsc, references: {name: Money, subject: money}}
  - {subject: pinned, schema: bill.avsc, references: {name: Money, subject: money, version: 1}}`
	for range 2 {
		p.run(file, func(c *localcluster.Cluster) {
			p.hasReference(c, "bills", 1)
			p.hasReference(c, "refunds", 2)
			p.hasReference(c, "pinned", 1)
		})
	}
	p.run("schemas: {subject: taxes, schema: bill.avsc, references: {name: Money, subject: money}}",
		func(c *localcluster.Cluster) { p.hasReference(c, "taxes", 2) })
}

func TestApply_logs_that_an_undone_edit_is_still_the_latest_version(t *testing.T) {
	const later = "later than the file's"
	p := newProject(t)
	for _, fields := range []string{"", optionalNote, optionalNote} {
		p.run(orders(fields, ""), func(*localcluster.Cluster) { p.didNotLog(later) })
	}
	bothVersions := orders("", "") + "\n---\n" + strings.Replace(orders(optionalNote, ""), "name: old", "name: new", 1)
	p.run(bothVersions, func(*localcluster.Cluster) { p.didNotLog(later) })
	p.profile = "production"
	p.run(orders("", ""), func(*localcluster.Cluster) { p.didNotLog(later) })

	p.profile = "dev"
	p.run(orders("", ""), func(c *localcluster.Cluster) {
		p.logged("subject orders has version 2, which is later than the file's version 1")
		p.hasVersions(c, "orders", "[1,2]")
		p.callRegistry(c, http.MethodDelete, "/subjects/orders/versions/2", "")
	})
	p.run(orders("", ""), func(*localcluster.Cluster) { p.didNotLog(later) })
	p.run(orders(optionalNote, ""), func(c *localcluster.Cluster) { p.hasVersions(c, "orders", "[1,3]") })
}

func TestCheckReset_keeps_the_data_if_the_file_would_fail_on_an_empty_registry(t *testing.T) {
	for fields, reason := range map[string]string{", {name: note, type: strnig}": "strnig",
		requiredNote: "topics[0].records"} {
		p := newProject(t)
		p.has(orders("", ""), "_schemas 1, old 1")
		p.run(orders(fields, ""), func(c *localcluster.Cluster) {
			for _, keep := range [][]string{nil, {control.KeepSchemas}, {control.KeepConsumers}} {
				_, err := c.Control().Reset(t.Context(), control.ResetRequest{Keep: keep})
				expect.ErrorContains(t, "reset", err, "no data was erased")
				expect.ErrorContains(t, "reset", err, reason)
				expect.Equal(t, "contents", contents(t, c), "_schemas 1, old 1, 0 ACLs")
			}

			// These resets don't apply the file.
			testkit.Must(c.Control().Reset(t.Context(), control.ResetRequest{Keep: []string{control.KeepData}}))
			testkit.Must(c.Control().ResetTo(t.Context(), testkit.Must(c.Snapshot(t.Context())), control.ResetRequest{}))
			expect.Equal(t, "contents", contents(t, c), "_schemas 1, old 1, 0 ACLs")
		})
	}
}

func TestCheckReset_accepts_a_schema_that_is_only_incompatible(t *testing.T) {
	p := newProject(t)
	p.has(orders("", ""), "_schemas 1, old 1")
	file := strings.Replace(orders(requiredNote, newTopic), "{id: 1}", "{id: 1, note: old}", 1)
	p.run(file, func(c *localcluster.Cluster) {
		p.logged("incompatible")
		for range 2 {
			testkit.Must(c.Control().Reset(t.Context(), control.ResetRequest{}))
			expect.Equal(t, "the record", p.firstValue(c, "old"), `2 {"id":1,"note":"old"}`)
			expect.Equal(t, "the postponed record", p.firstValue(c, "new"), `2 {"id":2,"note":"hi"}`)
		}
	})
}
