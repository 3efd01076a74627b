package main

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/httpapi"
)

func TestScrubVerdict_names_each_lost_partition_once(t *testing.T) {
	var broker httpapi.BrokerScrub
	for _, partition := range []string{"orders-1", "orders-0"} {
		broker.Damaged = append(broker.Damaged, scrub.Damage{Partition: partition, Remedy: scrub.LossRemedy(partition)})
	}

	err := scrubVerdict(httpapi.ScrubResponse{Brokers: []httpapi.BrokerScrub{broker, broker}})
	if want := "--accept-loss orders-0,orders-1"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want an error that ends with %q", err, want)
	}
}
