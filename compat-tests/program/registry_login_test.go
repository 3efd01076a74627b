package program

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRegistry_gets_the_password_for_the_brokers_only_with_SASL_INHERIT(t *testing.T) {
	t.Parallel()
	proc.SkipWithoutRoom(t)
	source, target := proc.Start(t, "--user", savedLogin, "--topic", "orders:1"), proc.Start(t)
	at := " --http " + source.HTTP + " --user " + savedLogin
	checkCommands(t, []commandCase{
		{"schema add orders-value " + testkit.TempFile(t, "order.avsc", `"long"`) + at, true, "Registered"},
		{"produce orders 4711 --schema orders-value -b " + source.Addr + at, true, ""},
	})

	const inherit = "basic.auth.credentials.source=SASL_INHERIT"
	const entry = `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="` +
		savedPassword + `";`
	registry := "schema.registry.url=http://" + source.HTTP + "/registry"
	file := func(lines ...string) string {
		return testkit.TempFile(t, "client.properties", "bootstrap.servers="+source.Addr+
			"\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+strings.Join(lines, "\n"))
	}
	withLogin := func(setting string) string { return file("sasl.jaas.config="+entry, registry, setting) }
	jaasFile := "-Djava.security.auth.login.config=" + testkit.TempFile(t, "jaas.conf", "KafkaClient {"+entry+"};")
	console := " --topic orders --bootstrap-server " + source.Addr + " --property " + registry + " --property {setting}"
	consumer := "kafka-avro-console-consumer --from-beginning --max-messages 1" + console

	for _, c := range []struct{ line, javaOptions, prints string }{
		{"schema --client-config {file}", "", "orders-value"},
		{"produce orders 1 --schema orders-value --client-config {file}", "", ""},
		{"consume orders --client-config {file}", "", "4711"},
		{"follow start link --no-acls --from-config {file} --http " + target.HTTP, "", "orders"},
		{consumer + " --consumer.config {file}", "", "4711"},
		{consumer + " --consumer.config " + file(), jaasFile, "4711"},
		{`kafka-avro-console-producer --property value.schema="long" --producer.config {file}` + console, "", ""},
	} {
		run := func(setting string) (string, error) {
			line := strings.NewReplacer("{file}", withLogin(setting), "{setting}", setting).Replace(c.line)
			cmd := exec.CommandContext(t.Context(), proc.Binary(t), strings.Fields(line)...)
			cmd.Env = append(os.Environ(), "SCHEMA_REGISTRY_OPTS="+c.javaOptions)
			out, err := cmd.CombinedOutput()
			return string(out), err
		}
		if out, _ := run("basic.auth.credentials.source=URL"); !strings.Contains(out, "set "+inherit) {
			t.Errorf("%s without the setting: got %q, want a rejection that names it", c.line, out)
		}
		if out, err := run(inherit); err != nil || !strings.Contains(out, c.prints) {
			t.Errorf("%s with the setting: got %v and %q, want success and %q", c.line, err, out, c.prints)
		}
	}
}

func TestRegistry_inherits_the_user_of_the_flag_before_that_of_the_file(t *testing.T) {
	t.Parallel()
	var user atomic.Value
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _, _ := r.BasicAuth()
		user.Store(name)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer registry.Close()
	file := testkit.TempFile(t, "client.properties", "sasl.username=admin\nsasl.password="+savedPassword+
		"\nschema.registry.basic.auth.credentials.source=SASL_INHERIT\nschema.registry.url="+registry.URL)

	for flag, want := range map[string]string{"": "admin", " --user billing:b": "billing"} {
		checkCommands(t, []commandCase{{"schema --client-config " + file + flag, false, "is SASL_INHERIT"}})
		expect.Equal(t, "the user with the flag"+flag, user.Load().(string), want)
	}
}
