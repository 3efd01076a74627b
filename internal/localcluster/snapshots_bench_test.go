package localcluster_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkSnapshot measures the time to take and restore snapshots of 10 MB.
func BenchmarkSnapshot(b *testing.B) {
	for _, n := range []int{1, 3} {
		for _, what := range []string{"take", "restore"} {
			b.Run(fmt.Sprintf("%s/brokers=%d", what, n), func(b *testing.B) {
				c := start(b, localcluster.Spec{Brokers: n})
				cl := client(b, c)
				for range 20 / n {
					testkit.Produce(b, cl, kgo.StringRecord(strings.Repeat("x", 500_000)))
				}
				file, err := c.Snapshot(b.Context())
				if err != nil {
					b.Fatal(err)
				}
				for b.Loop() {
					if what == "take" {
						_, err = c.Snapshot(b.Context())
					} else {
						err = c.Reset(b.Context(), control.Replacement{Snapshot: file})
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
