package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRecovery_finds_the_last_epoch_even_if_all_its_records_are_deleted(t *testing.T) {
	for _, start := range []int64{2, 3} {
		l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
		appendInEpoch(t, l, 1, produce{})
		testkit.Check(t, l.Sync())
		appendInEpoch(t, l, 2, produce{})
		appendInEpoch(t, l, 2, produce{})

		// The new log start offset is durable before the leader epochs are saved.
		l = openTest(t, l.fs, l.Config(), OpenOptions{RecoveryPoint: l.DurableEndOffset(), LogStart: start})
		wantOffsets(t, "after the crash", l, start, 3)
		expect.Equal(t, fmt.Sprint("latest epoch of a log that starts at ", start), l.LatestEpoch(), 2)
	}
}
