package proc

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSlowDisk_delays_the_fsyncs_of_every_start(t *testing.T) {
	const delay = 50 * time.Millisecond
	b := &Broker{bin: "sync", args: []string{t.TempDir()}, other: true}
	b.SlowDisk(t, delay)

	for starts := range int64(2) {
		began := time.Now()
		testkit.Check(t, b.Begin())
		<-b.done

		expect.Equal(t, "exit code of sync", b.cmd.ProcessState.ExitCode(), 0)
		expect.Equal(t, "delayed fsyncs", b.DelayedSyncs(), starts+1)
		if took := time.Since(began); took < delay {
			t.Errorf("sync took %v, want at least %v", took, delay)
		}
	}
}
