package program

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func TestStatus_and_the_metrics_know_the_certificate(t *testing.T) {
	t.Parallel()
	p := start(t, "--tls", "--memory-budget", "32MiB")
	code, out, errOut := invocation{args: []string{"status", p.http}}.finish(t)
	for _, want := range []string{"broker 1, up", "SSL://", "--memory-budget: 0% used", "valid until",
		"Healthy."} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("exit code %d, or no %q in:\n%s%s", code, want, out, errOut)
		}
	}
	if _, page := get(t, http.MethodGet, "http://"+p.http+"/metrics", ""); !strings.Contains(page,
		`kbroker_certificate_end_timestamp_seconds{listener="SSL"} `) {
		t.Error("the metrics lack the certificate")
	}
}

func TestConfig_of_a_running_broker_has_its_changes_and_no_secret(t *testing.T) {
	t.Parallel()
	p := start(t, "--user", "alice:xyzzy", "--set", "ssl.key.password=xyzzy", "--override", "num.partitons=3")
	admin := kadm.NewClient(client(t, p.addrs[0], kgo.SASL(plain.Auth{User: "alice", Pass: "xyzzy"}.AsMechanism())))
	if _, err := admin.AlterBrokerConfigs(within(t), []kadm.AlterConfig{{Name: "log.retention.ms",
		Value: new("4711")}}); err != nil {
		t.Fatal(err)
	}
	args := []string{"config", "--running", "--http", p.http}
	if code, _, errOut := (invocation{args: args}).finish(t); code != 1 ||
		!strings.Contains(errOut, "requires authentication") {
		t.Errorf("without a user: exit code %d, %s", code, errOut)
	}
	code, out, errOut := invocation{args: append(args, "--user", "alice:xyzzy")}.finish(t)
	if all := strings.Join(strings.Fields(out+errOut), " "); code != 0 || strings.Contains(all, "xyzzy") ||
		!strings.Contains(all, "log.retention.ms 4711 kafka-configs, for all brokers") ||
		!strings.Contains(all, "did you mean num.partitions?") {
		t.Errorf("exit code %d:\n%s%s", code, out, errOut)
	}
}

func TestConfig_is_not_shown_where_clients_need_rights_and_nobody_can_log_in(t *testing.T) {
	t.Parallel()
	p := start(t, "--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	if status, _ := get(t, http.MethodGet, "http://"+p.http+"/config", ""); status != http.StatusForbidden {
		t.Errorf("the answer is %d", status)
	}
}
