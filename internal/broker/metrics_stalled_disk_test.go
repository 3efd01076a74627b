package broker_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Virtual time doesn't advance while a goroutine waits for a mutex, so this test runs in real time.
func TestMetrics_are_served_while_an_offset_commit_hangs_on_the_disk(t *testing.T) {
	t.Parallel()
	c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
	b, admin := c.Broker(1), kadm.NewClient(cl)
	testkit.Check(t, admin.CommitAllOffsets(t.Context(), "billing", ordersAt(0)))
	checkScrape := func(when string, complete bool, leftOut string) {
		t.Helper()
		page := make(chan string, 1)
		go func() { page <- get(t, b, "/metrics") }()
		select {
		case got := <-page:
			for name, want := range map[string]bool{"kbroker_disk_stalled_seconds ": true, "kafka_consumergroup_lag{": complete,
				"kbroker_transactions_open ": complete, "kbroker_metrics_left_out " + leftOut + "\n": true} {
				expect.Equal(t, "whether there is "+name+when, strings.Contains(got, "\n"+name), want)
			}
		case <-time.After(time.Minute):
			t.Fatal("the scrape hangs" + when)
		}
	}
	checkScrape(" with a healthy disk", true, "0")

	blocked, responds := make(chan struct{}), make(chan struct{})
	block, respond := sync.OnceFunc(func() { close(blocked) }), sync.OnceFunc(func() { close(responds) })
	defer respond()
	b.SetDiskFault(func(op vfs.Op) error {
		if strings.Contains(op.Name, "/__consumer_offsets-") && op.Kind == vfs.OpWrite {
			block()
			<-responds
		}
		return nil
	})
	committed := make(chan error, 1)
	go func() { committed <- admin.CommitAllOffsets(t.Context(), "billing", ordersAt(1)) }()
	<-blocked
	checkScrape(" while the disk hangs", false, "1")

	respond()
	testkit.Check(t, <-committed)
	checkScrape(" once the disk responds", true, "0")
}
