package registry

import (
	"encoding/json"
	"errors"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestPython(t *testing.T) {
	t.Parallel()
	home := installed(t, nil, []string{"python3", "-m", "venv", "--clear", "venv"},
		[]string{"venv/bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile",
			"--only-binary=:all:", "confluent-kafka[avro,json,protobuf]==2.16.1"})
	b := proc.Start(t, "--set", "num.partitions=3")
	run(t, b, []string{"KBROKER=" + proc.Binary(t)}, filepath.Join(home, "venv", "bin", "python"), "serializers.py")
	expectIncompatibleInReport(t, b, "avro-value")
}

// expectIncompatibleInReport checks that the failure report names a subject for which a schema was incompatible.
func expectIncompatibleInReport(t *testing.T, b *proc.Broker, subject string) {
	t.Helper()
	_, body := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTP+"/v1/report", "")
	var report struct{ Text string }
	testkit.Check(t, json.Unmarshal([]byte(body), &report))
	want := `(?m)^schemas that the registry rejected:\n(  .*\n)*  ` + subject + `: .*incompatible.*errorType.* \(1 time\)$`
	if !regexp.MustCompile(want).MatchString(report.Text) {
		t.Errorf("the report: want a match of %s, got:\n%s", want, report.Text)
	}
}

func TestNode(t *testing.T) {
	t.Parallel()
	home := installed(t, []string{"node/package.json", "node/package-lock.json"},
		[]string{"npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--loglevel=error"})
	for _, script := range []string{"confluent", "kafkajs"} {
		t.Run(script, func(t *testing.T) {
			run(t, proc.Start(t), []string{"NODE_PATH=" + filepath.Join(home, "node_modules")}, "node", "node/"+script+".cjs")
		})
	}
}

// Confluent's Java client is not on Maven Central, but Apache Flink's format for the registry bundles it.
func TestJava(t *testing.T) {
	t.Parallel()
	proc.NeedKafka(t)
	home := installed(t, nil, []string{"mvn", "-q", "-B", "dependency:copy", "-DoutputDirectory=.",
		"-Dartifact=org.apache.flink:flink-sql-avro-confluent-registry:2.1.0"},
		[]string{"mvn", "-q", "-B", "dependency:copy", "-DoutputDirectory=.", "-Dartifact=org.slf4j:slf4j-api:1.7.36"})
	b := proc.Start(t)
	run(t, b, nil, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", filepath.Join(home, "*"), "Client.java")
	expectIncompatibleInReport(t, b, "orders-value")
}

func TestFranzGo(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	ctx, cl := t.Context(), clientOf(t, b)
	check := func(what string, holds bool, got any) {
		t.Helper()
		if !holds {
			t.Errorf("%s: the unexpected result is %+v", what, got)
		}
	}
	refused := func(err error, want *sr.Error) {
		t.Helper()
		var e *sr.ResponseError
		check(want.Name, errors.As(err, &e) && e.SchemaError() == want, err)
	}
	const subject = "shop/money.proto"
	money := sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Money { int64 cents = 1; }`}
	first := must(cl.CreateSchema(ctx, subject, money))(t)
	check("created", first.Subject == subject && first.Version == 1 && first.ID == 1, first)
	order := must(cl.CreateSchema(ctx, "orders-value", sr.Schema{Type: sr.TypeProtobuf,
		Schema:         `syntax = "proto3"; import "money.proto"; message Order { Money total = 1; }`,
		References:     []sr.SchemaReference{{Name: "money.proto", Subject: subject, Version: 1}},
		SchemaMetadata: &sr.SchemaMetadata{Properties: map[string]string{"owner": "shop"}},
		SchemaRuleSet: &sr.SchemaRuleSet{DomainRules: []sr.SchemaRule{{Name: "positive", Type: "CEL",
			Kind: sr.SchemaRuleKindCondition, Mode: sr.SchemaRuleModeWrite, Expr: "message.total.cents > 0"}}}}))(t)
	byID := must(cl.SchemaByID(ctx, order.ID))(t)
	check("by id", byID.Type == sr.TypeProtobuf && len(byID.References) == 1 &&
		byID.SchemaMetadata.Properties["owner"] == "shop" &&
		byID.SchemaRuleSet.DomainRules[0].Kind == sr.SchemaRuleKindCondition, byID)
	found := must(cl.LookupSchema(ctx, subject, money))(t)
	check("looked up", found.ID == first.ID, found)
	referrers := must(cl.SchemaReferences(ctx, subject, 1))(t)
	check("referrers", len(referrers) == 1 && referrers[0].Subject == "orders-value", referrers)
	subjects := must(cl.Subjects(ctx))(t)
	check("subjects", slices.Equal(subjects, []string{"orders-value", subject}), subjects)
	types := must(cl.SupportedTypes(ctx))(t)
	check("types", len(types) == 3, types)
	all := must(cl.AllSchemas(ctx))(t)
	check("all", len(all) == 2, all)

	text := sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Money { string cents = 1; }`}
	verdict := must(cl.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, text))(t)
	check("verdict", !verdict.Is && len(verdict.Messages) > 0, verdict)
	_, err := cl.CreateSchema(ctx, subject, text)
	refused(err, sr.ErrIncompatibleSchema)
	expectIncompatibleInReport(t, b, subject)
	set := cl.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)
	level := cl.Compatibility(ctx, subject, sr.GlobalSubject)
	check("levels", set[0].Err == nil && set[0].Level == sr.CompatNone && len(level) == 2 &&
		level[0].Err == nil && level[1].Err == nil && level[0].Level != level[1].Level, level)
	must(cl.CreateSchema(ctx, subject, text))(t)

	mode := cl.SetMode(ctx, sr.ModeImport, "old")
	check("mode", mode[0].Err == nil && cl.Mode(ctx, "old")[0].Mode == sr.ModeImport, mode)
	imported := must(cl.CreateSchemaWithIDAndVersion(ctx, "old", sr.Schema{Schema: `"int"`}, 70, 7))(t)
	check("imported", imported.ID == 70 && imported.Version == 7, imported)

	refused(cl.DeleteSchema(ctx, subject, 1, sr.SoftDelete), sr.ErrReferenceExists)
	must(cl.DeleteSubject(ctx, "orders-value", sr.SoftDelete))(t)
	gone := must(cl.DeleteSubject(ctx, "orders-value", sr.HardDelete))(t)
	check("deleted", slices.Equal(gone, []int{1}), gone)
	_, err = cl.SchemaByVersion(ctx, "orders-value", -1)
	refused(err, sr.ErrSubjectNotFound)
}
