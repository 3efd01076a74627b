package helm

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// podCommand matches a command that a page runs in a pod.
var podCommand = regexp.MustCompile("kubectl exec kbroker-0 -- /kbroker ([^`#\n]+)")

func TestPages_commands_backup_and_restore_work_with_production_yaml(t *testing.T) {
	backups := t.TempDir()
	values := []string{"-f", production, realUser, "--set", "backup.enabled=true,backup.location=" + backups}
	r, all := render(t, values...), pods(t)
	for i, p := range all {
		p.begin(r, i)
	}
	client := func(p pod) string { return " --broker " + verified(p.Addr) }
	helmPart, _, _ := strings.Cut(testkit.ReadFile(t, "../../docs/running/kubernetes.md"), "## Without Helm")
	commands := podCommand.FindAllStringSubmatch(helmPart+testkit.ReadFile(t, "../../docs/running/backup.md"), -1)
	if len(commands) < 5 {
		t.Fatalf("the pages have only the commands %q", commands)
	}
	for _, m := range commands {
		line := strings.ReplaceAll(m[1], "/etc/kbroker/", all[0].root+"/etc/kbroker/")
		switch {
		case strings.HasPrefix(line, "cluster decommission"):
			// Three brokers cannot shrink. To find that out, the command must reach all of them.
			if out, _ := all[0].Command(t, "cluster", "decommission", "2"); !strings.Contains(out, "nodes would remain") {
				t.Errorf("%s: got %q, want a rejection because too few nodes would remain", line, out)
			}
		case strings.HasPrefix(line, "topic"):
			all[0].exec(line + client(all[0]))
		default:
			all[0].exec(line)
		}
	}
	login := " --tls --user-file " + all[0].root + "/etc/kbroker/users/users"
	all[0].exec("produce orders first" + login + client(all[0]))
	r.runJob(t, r.backup, "kbroker.shop.svc:9644", verified(all[1].HTTP))
	all[2].exec("status", "backup", " ago ")
	listed := testkit.Must(all[0].Command(t, "restore", backups, "--list"))
	name := regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d.-]+Z`).FindString(listed)
	restoring := render(t, append(values, "--set", "restore.enabled=true", "--set-string", "restore.backup="+name)...)
	if restoring.replicas != 0 || len(restoring.restores) != len(all) {
		t.Fatalf("%d brokers run during %d restores", restoring.replicas, len(restoring.restores))
	}
	for i, p := range all {
		p.Kill()
		p.Dir = t.TempDir()
		restoring.runJob(t, restoring.restores[i], "/data", p.Dir)
	}
	for i, p := range all {
		p.begin(r, i)
	}
	all[0].exec("cluster status")
	all[0].exec("consume orders --from-beginning --max-messages 1 --timeout-ms 5000"+login+client(all[1]), "first")
}

func TestExternal_clients_get_their_own_address_and_a_certificate_for_it(t *testing.T) {
	r := render(t, realUser, "--set", "tls.enabled=true,external.enabled=true,external.domain=kafka.example.com")
	internal, external, gossip := testkit.FreeAddr(t), testkit.FreeAddr(t), testkit.FreeAddr(t)
	script := r.environment(t, r.pod, 0, t.TempDir(), "0.0.0.0:9092", internal, "0.0.0.0:9094", external,
		"$(POD_NAME).kbroker.shop.svc:9092", internal, "$(POD_NAME).kafka.example.com:9094", external,
		"kbroker.shop.svc:7946", gossip)
	proc.StartCommand(t, internal, "/bin/sh", "-c", script+fmt.Sprintf(
		"exec '%s' --data-dir '%s' --http off --gossip %s --internal %s", proc.Binary(t), t.TempDir(), gossip,
		testkit.FreeAddr(t)))

	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "kbroker-0.kafka.example.com"}
	trust.RootCAs.AppendCertsFromPEM([]byte(r.secrets["kbroker-tls"]["ca.crt"]))
	opts := []kgo.Opt{kgo.SeedBrokers(external), kgo.DialTLSConfig(trust)}
	user := testkit.Client(t, append(opts, kgo.SASL(scram.Auth{User: "admin", Pass: "xyzzy"}.AsSha256Mechanism()))...)
	m, err := kadm.NewClient(user).BrokerMetadata(testkit.Within(t, patience))
	if err != nil || len(m.Brokers) != 1 || fmt.Sprint(m.Brokers[0].Host, ":", m.Brokers[0].Port) != external {
		t.Errorf("brokers in the metadata: got %+v, %v, want only %s", m.Brokers, err, external)
	}
	if testkit.Client(t, opts...).Ping(testkit.Within(t, patience)) == nil {
		t.Error("an external client needs no credentials")
	}
}
