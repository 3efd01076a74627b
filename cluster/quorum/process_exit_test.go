package quorum

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestProcessExit_concerns_only_the_registered_process(t *testing.T) {
	img, _, err := (&metadata.Image{}).Apply(1, []metadata.Record{
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 1, Epoch: 1, Incarnation: IncarnationOf(77)}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Epoch: 1, Incarnation: someID(9)}}, // an older version
	})
	testkit.Check(t, err)
	for exit, want := range map[ProcessExit]bool{
		{Node: 1, Instance: 77}:                 true,
		{Node: 1, Instance: 77, Replaced: true}: true,
		{Node: 1, Instance: 55}:                 false,
		{Node: 1, Instance: 55, Replaced: true}: false,
		{Node: 2, Instance: 55}:                 true,
		{Node: 2, Instance: 55, Replaced: true}: false,
	} {
		expect.Equal(t, fmt.Sprintf("MatchesRegistration of %+v", exit), exit.MatchesRegistration(img), want)
	}
}
