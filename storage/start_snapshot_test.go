package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestRetention_KeepsTheProducersOfDeletedSegmentsWhoseSnapshotIsUnusable(t *testing.T) {
	for _, fault := range []string{"missing", "torn"} {
		t.Run(fault, func(t *testing.T) {
			fsys, cfg := testDirFS(t), DefaultLogConfig()
			l := openTest(t, fsys, cfg, OpenOptions{})
			crash := func() {
				testkit.Check(t, l.Sync())
				l.Discard()
				l = openTest(t, fsys, cfg, OpenOptions{})
			}
			send := func(producer int64) AppendInfo {
				b := batch.NewBuilder().SetProducer(producer, 0, 0).Append(testNow, nil, nil).Build()
				return testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, b))
			}
			for producer := range int64(2) {
				send(producer)
				testkit.Must(l.RollActive(testNow, 1))
			}
			if snapshot := l.Dir() + "/" + offsetFile(2, suffixSnapshot); fault == "torn" {
				spit(t, fsys, snapshot, nil)
			} else {
				testkit.Check(t, fsys.Remove(snapshot))
				crash()
			}

			deleted, _, err := l.DropOldest(testNow, l.LogEndOffset(), 2)
			testkit.Check(t, err)
			expect.Equal(t, "deleted segments", deleted, 2)
			crash()
			defer l.Discard()
			for producer := range int64(2) {
				expect.Equal(t, fmt.Sprintf("the retry of producer %d is a duplicate", producer), send(producer).Duplicate, true)
			}
		})
	}
}
