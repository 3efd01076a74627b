package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestMetadata_rejects_a_new_topic_that_differs_only_in_case_if_the_file_system_ignores_it(t *testing.T) {
	m := testkit.Must(dirs.OpenManager(t.Context(), dirs.ManagerConfig{Dirs: []string{"/data"}, NodeID: 1,
		FS: vfs.NewMem(vfs.MemOptions{FoldCase: true})}))
	t.Cleanup(m.Abandon)
	node, h, _ := startNode(t, []string{"/data"}, func(c *cluster.Config) { c.Manager = m })
	h.Init()
	b := &adminBroker{t: t, h: h, node: node}
	b.conn = b.dial("PLAINTEXT")

	req := metadataOf("Orders", "orders")
	req.AllowAutoTopicCreation = true
	rows := ask[*kmsg.MetadataResponse](b, 9, req).Topics
	expect.ErrorCode(t, "auto-creation of Orders", rows[0].ErrorCode, nil)
	expect.ErrorCode(t, "auto-creation of orders", rows[1].ErrorCode, kerr.InvalidTopicException)
}
