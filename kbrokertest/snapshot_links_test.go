package kbrokertest_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestSnapshot_pauses_a_cluster_link_but_a_baseline_keeps_it_running(t *testing.T) {
	source := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	source.ProduceText(t, "orders", "one")
	properties := testkit.TempFile(t, "source.properties", "ssl.key.password=top-secret")
	b := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"), kbrokertest.Flag("follow", source.Addr()),
		kbrokertest.Flag("follow-config", properties))
	b.Records(t, "orders", 1)
	isRestored := func() bool {
		_, status := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTPAddr()+"/follow/shadow", "")
		return strings.Contains(status, "restored from a backup or snapshot")
	}

	b.Baseline(t)
	b.Reset(t)
	source.ProduceText(t, "orders", "two")
	b.Records(t, "orders", 2)
	expect.Equal(t, "whether the link is paused after a reset to the baseline", isRestored(), false)

	snapshot := b.Snapshot(t)
	expect.Equal(t, "whether the snapshot has the password", strings.Contains(string(snapshot), "top-secret"), false)
	b.Restore(t, snapshot)
	expect.Equal(t, "whether the link is paused after a restore", isRestored(), true)
}
