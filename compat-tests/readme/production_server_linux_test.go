package readme

import (
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const workstation = "workstation"

// machineStep matches a command with its machine and output, or the lines of a file with its machine and path.
var machineStep = regexp.MustCompile(`(?m)^    ([\w-]+)\$ (.*)\n((?:    [^$\n]+\n)*)` +
	"|^```ini\n# ([\\w-]+): (/.*)\n([^`]*)```")

// serverPage returns the text of production-server.md from one phrase up to another.
func serverPage(t *testing.T, from, to string) string {
	t.Helper()
	_, text, hasStart := strings.Cut(testkit.ReadFile(t, "../../docs/running/production-server.md")+"\x00", from)
	text, _, hasEnd := strings.Cut(text, to)
	if !hasStart || !hasEnd || !machineStep.MatchString(text) {
		t.Fatalf("the page has no steps between %q and %q", from, to)
	}
	return text
}

// follow runs the commands in a part of the page, and edits its files.
func (l *lab) follow(text string) {
	l.t.Helper()
	for _, m := range machineStep.FindAllStringSubmatch(text, -1) {
		if host, line, shown := m[1], m[2], m[3]; host != "" {
			l.succeeds(host, line, shown)
			continue
		}
		_, password, _ := strings.Cut(testkit.ReadFile(l.t, l.path("broker-1", "/etc/kbroker/users")), ":")
		l.setLines(m[4], m[5], strings.ReplaceAll(m[6], "PASSWORD", strings.TrimSpace(password)))
	}
}

// followToThreeBrokers follows the page from a phrase to its end, and repeats the second broker's steps for the third.
func (l *lab) followToThreeBrokers(from string) {
	l.t.Helper()
	const secondBroker, spreading = "Give `broker-2`", "Finally,"
	forThird := strings.NewReplacer("broker-2", "broker-3", "node.id=2", "node.id=3")
	l.follow(serverPage(l.t, from, spreading))
	l.follow(forThird.Replace(serverPage(l.t, secondBroker, spreading)))
	l.follow(serverPage(l.t, spreading, "\x00"))
}

func TestProductionServer_can_be_followed_from_the_package_to_three_brokers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := newLab(t, workstation, "broker-1", "broker-2", "broker-3")

	l.follow(serverPage(t, "## Setting it up", "### Upgrading"))
	l.succeeds("broker-1", "find /var/lib/kbroker -mindepth 1 -delete", "")
	l.followToThreeBrokers("### Upgrading")

	l.succeeds(workstation, "kbroker topic", "orders 3 3 1 ...")
	l.succeeds(workstation, "kbroker consume orders", "7")
	l.succeeds(workstation, "kbroker cluster rebalance", "")
	l.succeeds("broker-1", "systemctl start kbroker-backup", "Backup ...")
}

func TestSavedConnection_serves_all_commands_on_another_machine(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := newLab(t, workstation, "broker-1")
	l.follow(serverPage(t, "## Setting it up", "### Metrics"))
	started := testkit.ReadFile(t, l.path("broker-1", "/var/lib/kbroker.pid"))

	// An Avro service is added, has its password changed, and is removed.
	const register = `echo '"long"' | kbroker schema add orders-value -`
	const asBilling = ` --user "billing:$(cat ~/.kbroker/billing.password)"`
	const withOldPassword = ` --user "billing:$(cat old.password)"`
	isLockedOut := func(login string) {
		t.Helper()
		l.fails(workstation, register+login, "rejected the ones that were sent")
		l.fails(workstation, "kbroker topic"+login, "SASL_AUTHENTICATION_FAILED")
	}
	l.follow(serverPage(t, "### Adding a service", "### Rotating"))
	l.fails(workstation, `echo '"long"' | kbroker schema add other-value -`+asBilling, "other-value")
	l.fails(workstation, "kbroker backup backups"+asBilling, "no backup was created")
	l.succeeds(workstation, "cp .kbroker/billing.password old.password", "")
	l.follow(serverPage(t, "### Rotating", "### Removing"))
	isLockedOut(withOldPassword)
	l.succeeds(workstation, register+asBilling, "")
	l.succeeds(workstation, "kbroker produce orders 8 --schema orders-value"+asBilling, "")
	l.follow(serverPage(t, "### Removing", "### Finding"))
	isLockedOut(asBilling)
	expect.Equal(t, "the broker's process", testkit.ReadFile(t, l.path("broker-1", "/var/lib/kbroker.pid")), started)

	for _, s := range []step{
		{"topic", "orders 3 1 2 ..."}, {"consume orders", "7\n8"}, {"group", "billing ..."}, {"acl", "No ACLs."},
		{"user", "No stored users."}, {"schema", "orders-value 1 1 AVRO"}, {"config describe topic orders", ""},
		{"config --running", "data-dir /var/lib/kbroker ..."}, {"status", "Healthy."}, {"cluster status", "cluster ..."},
		{"cluster scrub", ""}, {"cluster spread", ""}, {"cluster rebalance", ""}, {"follow status", ""},
		{"backup backups", "Backup ..."},
	} {
		l.succeeds(workstation, "kbroker "+s.line, s.shown)
	}
	l.fails(workstation, "kbroker tier check", "tiered storage")

	// These never read the variable, so they look for a broker on the workstation.
	l.fails(workstation, "kbroker healthcheck", "127.0.0.1:9644")
	l.succeeds(workstation, "kbroker --topic local:1 >/dev/null 2>&1 & kbroker healthcheck --wait 1m", "")
	l.succeeds(workstation, "kbroker rpk topic list", "local 1 1")
}

func TestConsume_sends_no_password_of_a_remote_cluster_to_the_local_HTTP_port(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := newLab(t, workstation, "broker-1")
	const login = " --user alice:secret"
	const start = "kbroker --listen :9092 --topic orders:1" + login + " >/dev/null 2>&1 & kbroker healthcheck --wait 1m"
	l.succeeds("broker-1", start, "")
	l.succeeds("broker-1", `echo '"long"' | kbroker schema add orders-value -`+login, "")
	l.succeeds("broker-1", "kbroker produce orders 4711 --schema orders-value -b broker-1:9092"+login, "")
	l.succeeds("broker-1", "kbroker consume orders -b broker-1:9092"+login, "4711")

	// The workstation's broker has the same user, so it would reveal its cluster ID for the password.
	l.succeeds(workstation, start, "")
	l.setLines(workstation, "/home/you/prod.properties", "bootstrap.servers=broker-1:9092\n"+
		"security.protocol=SASL_PLAINTEXT\nsasl.username=alice\nsasl.password=secret\n")
	for _, flags := range []string{"--client-config prod.properties", "-b broker-1:9092" + login} {
		l.succeeds(workstation, "kbroker consume orders "+flags, "...401 Unauthorized. The password isn't sent there...")
	}
	l.fails(workstation, "kbroker schema --client-config prod.properties", "kbroker.http.url")
}
