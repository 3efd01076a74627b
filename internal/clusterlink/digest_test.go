package clusterlink

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// recordDigest summarizes the metadata records of a world, for a comparison of two builds: the simulations log it with
// -v. The Go scheduler orders the brokers' tasks, so compare only the seeds that repeat their digest on one build.
type recordDigest struct{ records []string }

func (d *recordDigest) add(nowMillis int64, records []metadata.Record) {
	for _, r := range records {
		d.records = append(d.records, fmt.Sprintf("%d %q", nowMillis, metadata.EncodeRecords(nil, []metadata.Record{r})))
	}
}

// String covers the bytes and the time of each record, but not the order within a millisecond.
func (d *recordDigest) String() string {
	sorted := strings.Join(slices.Sorted(slices.Values(d.records)), "\n")
	return fmt.Sprintf("%.8x of %d records", sha256.Sum256([]byte(sorted)), len(d.records))
}

func (w *world) logDigest() { w.locked(func() { w.t.Logf("metadata digest: %v", &w.digest) }) }

func TestRecordDigest_differs_only_if_the_records_do(t *testing.T) {
	digestOf := func(a Start) (digest string) {
		inWorld(t, func(_ *testing.T, w *world) {
			w.start(a)
			w.locked(func() { digest = w.digest.String() })
		})
		return digest
	}
	usual := digestOf(Start{})
	expect.Equal(t, "digest of a second run", digestOf(Start{}), usual)
	expect.Equal(t, "whether another interval has the same digest", digestOf(Start{Interval: "2s"}) == usual, false)
}
