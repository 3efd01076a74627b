package localcluster

import (
	"net/netip"
	"slices"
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

func TestHost_numbers_brokers_from_zero_on_request(t *testing.T) {
	h := &Host{}
	defer h.CloseAll()
	for _, want := range [][]int32{{0}, {0, 1}} {
		info := testkit.Must(h.Make(t.Context(), control.ClusterRequest{Brokers: len(want), IDsFromZero: true}))
		c := h.find(info.ID).cluster
		testkit.Check(t, c.Kill(0))
		testkit.Check(t, c.Start(t.Context(), 0))

		var got []int32
		for _, b := range c.Broker(0).ControlledBrokers()[0].Node().Image().Brokers() {
			got = append(got, b.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the broker IDs are %v, want %v", got, want)
		}
	}
}
