package backup

import (
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestKeep_spares_the_last_backup_of_a_broker_that_has_lost_its_volume(t *testing.T) {
	t.Setenv("CLUSTER_ID", "fixed")
	b, location := proc.Start(t, "--topic", "orders:1"), t.TempDir()
	run := func(args ...string) string { return proc.Run(t, append([]string{proc.Binary(t)}, args...)...) }
	workAndBackUp := func(value string) string {
		run("produce", "orders", value, "-b", b.Addr)
		run("consume", "orders", "--group", "billing", "--count", "1", "-b", b.Addr)
		return run("backup", location, "--keep", "1", "--http", b.HTTP)
	}
	loseVolume := func() {
		b.Kill()
		testkit.Check(t, os.RemoveAll(b.Dir))
	}
	good := strings.TrimSuffix(strings.Fields(workAndBackUp("before"))[1], ":")

	loseVolume()
	b.Restart(t)
	for range 2 {
		if out := workAndBackUp("after"); !strings.Contains(out, "Backup "+good+" is exempt from --keep") {
			t.Errorf("the backup doesn't report that it spares %s:\n%s", good, out)
		}
	}

	loseVolume()
	refused(t, "has none of the topics of backup "+good, "restore", location, "--data-dir", b.Dir)
	run("restore", location, "--backup", good, "--data-dir", b.Dir)
	b.Restart(t)
	expect.Equal(t, "the restored records", run("consume", "orders", "-b", b.Addr), "before\n")
}

// The mirror has the same topic ID before and after the loss, and the broker has no internal topic.
func TestKeep_spares_the_last_backup_although_a_link_mirrors_again(t *testing.T) {
	t.Setenv("CLUSTER_ID", "source")
	source := proc.Start(t, "--topic", "orders:1")
	run := func(args ...string) string { return proc.Run(t, append([]string{proc.Binary(t)}, args...)...) }
	run("produce", "orders", "mirrored", "-b", source.Addr)
	t.Setenv("CLUSTER_ID", "fixed")
	b, location := proc.Start(t, "--follow", source.Addr, "--follow-topic", "orders"), t.TempDir()
	backUp := func() string {
		run("consume", "orders", "--count", "1", "--follow", "-b", b.Addr)
		return run("backup", location, "--keep", "1", "--http", b.HTTP)
	}
	createLocal := func() {
		run("topic", "create", "local", "-b", b.Addr)
		run("produce", "local", "own", "-b", b.Addr)
	}

	createLocal()
	backUp()
	run("topic", "delete", "local", "-b", b.Addr)
	b.Stop()
	b.Restart(t)
	if out := backUp(); strings.Contains(out, "exempt") {
		t.Errorf("a deleted topic counts as a loss:\n%s", out)
	}

	createLocal()
	good := strings.TrimSuffix(strings.Fields(backUp())[1], ":")
	b.Kill()
	testkit.Check(t, os.RemoveAll(b.Dir))
	b.Restart(t)
	for range 2 {
		out := backUp()
		if !strings.Contains(out, "Backup "+good+" is exempt from --keep") || strings.Contains(out, "orders-0") {
			t.Errorf("the backup doesn't report that it spares %s for the local topic alone:\n%s", good, out)
		}
	}
}
