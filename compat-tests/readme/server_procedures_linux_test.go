package readme

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const server = "broker-1"

// needsServiceFiles matches the commands that recovery.md says to run as the service's user.
var needsServiceFiles = regexp.MustCompile(`^kbroker (status|healthcheck|cluster|backup|follow)\b`)

// newServer returns the server of production-server.md, whose administrator has a saved connection on it too.
func newServer(t *testing.T) *lab {
	testkit.Slow(t)
	t.Parallel()
	l := newLab(t, workstation, server)
	l.follow(serverPage(t, "## Setting it up", "### Metrics"))
	l.saveConnectionOnServer()
	return l
}

func (l *lab) saveConnectionOnServer() {
	l.succeeds(workstation, "tar -c .kbroker | ssh broker-1 tar -x", "")
	l.succeeds(server, "export KBROKER_CLIENT_CONFIG=~/.kbroker/admin.properties", "")
}

// followOnServer runs steps with the changes that recovery.md names for a server with TLS and users. It doesn't compare
// their output, which is that of other data.
func (l *lab) followOnServer(steps ...step) {
	l.t.Helper()
	for _, s := range steps {
		line := strings.ReplaceAll(s.line, "/var/tmp", "/mnt")
		if strings.Contains(line, "follow promote") {
			line += " --quiet 1s" // the default only takes longer
		}
		switch {
		case needsServiceFiles.MatchString(line):
			line = "sudo -u kbroker " + line
		case strings.HasPrefix(line, "kbroker kafka-"):
			line += " --command-config ~/.kbroker/admin.properties"
		case strings.HasSuffix(line, "&"):
			line = strings.TrimSuffix(line, "&") + ">log 2>&1 & until grep -qs msg=ready log; do sleep 0.1; done"
		}
		if statusCommand.MatchString(s.line) {
			testkit.Eventually(l.t, time.Minute, func() error { _, err := l.try(server, line); return err })
		}
		l.succeeds(server, line, "")
	}
}

func TestServer_runs_the_procedures_for_backups_recovery_and_troubleshooting(t *testing.T) {
	l := newServer(t)
	l.succeeds(server, "kbroker topic delete orders && kbroker topic create orders --partitions 1", "")
	l.succeeds(server, "kbroker produce orders a b c --key k && kbroker consume orders --group billing", "")
	l.followOnServer(step{line: "kbroker cluster status"}, step{line: "kbroker cluster scrub"},
		step{line: "kbroker cluster spread --topic orders"}, step{line: "kbroker acl list"})

	l.succeeds(server, "kbroker topic create payments && kbroker produce payments a b c", "")
	l.succeeds(server, "kbroker consume payments --group ledger --count 1", "")
	l.followOnServer(procedure(t, "troubleshooting.md", "Skipping a record")...)
	l.succeeds(server, "kbroker consume payments --group ledger", "c")
	l.followOnServer(procedure(t, "troubleshooting.md", "All consumers stop at the same offset")...)

	l.followOnServer(procedure(t, "backup.md", "Taking a backup")...)
	l.succeeds(server, "kbroker topic delete orders", "")
	l.followOnServer(procedure(t, "backup.md", "Recovering a topic")...)
	l.succeeds(server, "kbroker consume orders", "k a\nk b\nk c")
	l.succeeds(server, "kbroker topic delete orders", "")
	l.followOnServer(procedure(t, "backup.md", "Copying records with a client")...)

	l.followOnServer(procedure(t, "recovery.md", "Full disks")...)
	l.followOnServer(procedure(t, "recovery.md", "Emptying a topic")...)

	l.followOnServer(procedure(t, "backup.md", "Restoring one broker")...)
	l.succeeds(workstation, "kbroker consume orders", "k a\nk b\nk c")
}

func TestServer_runs_the_procedures_for_a_cluster(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := newLab(t, workstation, server, "broker-2", "broker-3")
	l.follow(serverPage(t, "## Setting it up", "### Metrics"))
	l.saveConnectionOnServer()
	l.followToThreeBrokers("### Growing")
	l.succeeds(workstation, "kbroker produce orders a && kbroker topic create clicks", "")

	// The election isn't needed, but the tool must get that far.
	l.followOnServer(procedure(t, "recovery.md", "A partition is offline")...)

	l.setLines(workstation, "/home/you/.kbroker/admin.properties",
		"kbroker.http.url=https://broker-3:9644,https://broker-2:9644\n")
	l.succeeds("broker-3", "systemctl stop kbroker", "")
	l.succeeds(workstation, "kbroker status || true", "process broker ...")
	l.succeeds("broker-2", "systemctl stop kbroker", "")

	recovering, growing := cutBefore(t, procedure(t, "recovery.md", "When a majority is lost")[1:], "3 of 3 brokers")
	l.followOnServer(recovering...)
	for _, host := range []string{"broker-2", "broker-3"} {
		l.succeeds(host, "find /var/lib/kbroker -mindepth 1 -delete && systemctl start kbroker", "")
	}
	l.followOnServer(growing...)
	l.succeeds(server, "kbroker consume orders", "a")
}

func TestServer_accepts_the_commands_for_access_to_backups(t *testing.T) {
	l := newServer(t)
	_, text, _ := strings.Cut(testkit.ReadFile(t, "../../docs/running/backup.md"), "## Access\n")
	text, _, _ = strings.Cut(text, "\n#")
	text = strings.ReplaceAll(text, "admin:PASSWORD", `"$(cat /etc/kbroker/users)"`)
	l.succeeds(server, "cp /etc/kbroker/users backup-user.txt && cp /var/lib/kbroker/tls-authority.pem .", "")

	for _, command := range regexp.MustCompile(`(?m)^    kbroker .*`).FindAllString(text, -1) {
		l.succeeds(server, command, "")
	}
	l.succeeds(server, "kbroker acl | grep backup && kbroker backup verify /var/lib/kbroker-backup", "")
}

func TestServer_names_why_a_command_has_not_used_its_files(t *testing.T) {
	l := newServer(t)
	// A new user namespace takes away the right to read every file.
	const withoutSudo = "env -u KBROKER_CLIENT_CONFIG unshare --user kbroker "
	commands := []string{"status", "healthcheck", "cluster status", "cluster spread", "follow status", "backup backups",
		"config", "config --running"}

	l.succeeds(server, "chmod 0 /etc/kbroker", "")
	for _, command := range commands {
		l.fails(server, withoutSudo+command, "Run the command with sudo")
		l.succeeds(server, "sudo kbroker "+command, "")
	}
	l.fails(server, "sudo kbroker follow status --user admin:wrong", "rejected the credentials of user admin")
	l.fails(server, "sudo kbroker topic", "requires TLS") // a client command never reads the files

	l.succeeds(server, "chmod 750 /etc/kbroker", "")
	l.setLines(server, "/etc/kbroker/server.properties", "num.partitions=many\n")
	for _, command := range commands {
		l.fails(server, "sudo kbroker "+command, "num.partitions")
	}

	// The defaults reach a broker without TLS.
	l.succeeds(server, "systemctl stop kbroker; kbroker >/dev/null 2>&1 & kbroker healthcheck --wait 1m", "")
	l.succeeds(server, "sudo kbroker cluster status", "")
}

func TestClientConfig_with_TLS_sends_no_password_to_another_machine_in_clear(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := newLab(t, workstation, server)
	l.succeeds(server, "kbroker --http :9644 --user alice:secret >/dev/null 2>&1 & kbroker healthcheck --wait 1m", "")
	const file, schema = "/home/you/prod.properties", " kbroker schema --client-config prod.properties"
	l.setLines(workstation, file, "security.protocol=SASL_SSL\nsasl.username=alice\nsasl.password=secret\n")

	l.fails(workstation, "KBROKER_HTTP=broker-1:9644"+schema, "would be sent to broker-1:9644 without encryption")
	l.succeeds(workstation, "KBROKER_HTTP=http://broker-1:9644"+schema, "")
	l.setLines(workstation, file, "security.protocol=SASL_PLAINTEXT\n")
	l.succeeds(workstation, "KBROKER_HTTP=broker-1:9644"+schema, "")
}
