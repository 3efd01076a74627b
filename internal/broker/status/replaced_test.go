package status

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestStatus_names_both_ways_out_if_an_active_broker_has_the_address_of_a_fenced_one(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		img := testImage(t, func(brokers []metadata.BrokerInfo, _ []metadata.PartitionInfo) {
			brokers[2].Fenced = true
			if isReplaced {
				brokers[1].Endpoints = brokers[2].Endpoints
			}
		})
		b := statusOf(t, img, goodQuorum())
		s := b.status()
		s.Quorum.Voters[2].SilentMillis = new(int64(60_000))

		var advice string
		for _, p := range httpapi.ExplainProblems(b.problems(&s)) {
			advice += p.String() + "\n"
		}
		for _, part := range []string{"broker 3 is fenced, and broker 2 has its address h:1002",
			"start broker 3 with that data", "if it is gone, run kbroker cluster decommission 3"} {
			expect.Equal(t, advice+"has "+part, strings.Contains(advice, part), isReplaced)
		}
		expect.Equal(t, advice+"says to start the node", strings.Contains(advice, "start the node"), !isReplaced)
	}
}
