package backup

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/backup"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestBucket(t *testing.T) {
	proc.StartS3(t)
	const place = "s3://nightly/our shop/größe+1"
	bucket := testkit.Must(s3store.Open(t.Context(), place, objectstore.S3Options{}))
	put := func(i int) error { return bucket.Put(t.Context(), fmt.Sprint("records/other-", i), nil) }
	// The server's port opens before its other components are ready, and the first write creates the bucket.
	testkit.Eventually(t, patience, func() error { return put(0) })
	var g errgroup.Group
	g.SetLimit(backup.Workers)
	const many = 1010 // more than a page of a listing has
	for i := 1; i < many; i++ {
		g.Go(func() error { return put(i) })
	}
	testkit.Must(0, g.Wait())
	storetest.CheckContract(t, bucket)

	b, c := shop(t)
	values := produce(t, c, 3, 1<<20)
	run(t, "backup", place, "--http", b.HTTP)
	values = append(values, produce(t, c, 1, 1<<20)...)
	out := run(t, "backup", place, "--http", b.HTTP, "--keep", "1")
	if !strings.Contains(out, "4.0 MiB, of which 1.0 MiB") || !strings.Contains(out, "removed: 1") {
		t.Fatalf("the second backup: %s", out)
	}
	holds(t, restored(t, place), values)
	if files := testkit.Must(bucket.List(t.Context(), "records")); len(files) != many+2 {
		t.Fatalf("there are %d files, want %d", len(files), many+2)
	}
	if names := testkit.Must(backup.Names(t.Context(), bucket)); len(names) != 1 {
		t.Fatalf("after --keep 1 there are %v", names)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	refused(t, "SignatureDoesNotMatch", "backup", place, "--http", b.HTTP)
}
