package localcluster

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestHost_applies_ports_overrides_and_its_setup_file(t *testing.T) {
	h := &Host{Setup: testkit.TempFile(t, "kafka.yaml", "topics: [{name: orders}]")}
	defer h.CloseAll()
	address := testkit.FreeAddr(t)
	r := control.ClusterRequest{Setup: true, Ports: []int{0, int(netip.MustParseAddrPort(address).Port())},
		Override: map[string]string{"num.partitions": "4", "group.id": "g"}}
	if _, err := h.Make(t.Context(), r); err == nil {
		t.Error("one broker got two ports")
	}
	r.Brokers = 2
	info := testkit.Must(h.Make(t.Context(), r))
	topics := testkit.Must(h.find(info.ID).cluster.Control().ListTopics(t.Context(), control.TopicFilter{}))
	if !strings.HasSuffix(info.Bootstrap, ","+address) || len(topics) != 1 || len(topics[0].Partitions) != 4 {
		t.Errorf("at %s: %+v", info.Bootstrap, topics)
	}
}
