package inspect

import (
	"errors"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestVerify_accepts_an_emptied_batch_with_the_largest_timestamp(t *testing.T) {
	fsys, cfg := vfs.NewMem(vfs.MemOptions{}), smallConfig()
	cfg.Compact = true
	m := testkit.Must(dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: fsys, Dirs: []string{"/data"}, NodeID: 1,
		NowMillis: func() int64 { return now }}))
	l := testkit.Must(m.Open(orders, ordersID, cfg))
	put := func(b *batch.Builder, millis int64, key int) {
		b.Append(millis, fmt.Append(nil, key), []byte("value"))
		testkit.Must(l.AppendAsLeader(storage.LeaderAppend{NowMillis: now, Origin: storage.OriginClient,
			Batch: batchtest.Parse(b.Build())}))
	}
	// A producer's last batch stays without its record, which the next batch supersedes.
	put(batch.NewBuilder().SetProducer(4, 0, 0), now+1000, 0)
	for key := range 60 {
		put(batch.NewBuilder(), now+int64(key), key)
	}
	l.SetHighWatermark(l.LogEndOffset())
	testkit.Check(t, l.Sync())
	cleaned, err := l.Clean(storage.CleanRequest{NowMillis: now, Keys: storage.NewOffsetMap(1<<12, 0.9)})
	testkit.Check(t, errors.Join(err, l.RemoveDeleted(2*now), m.Close()))
	expect.RequireEqual(t, "records that the compaction has removed", cleaned.RecordsRead-cleaned.RecordsKept, 1)

	_, found := verify(t, fsys, "/data")
	expect.Equal(t, "findings", lines(found), "")
}
