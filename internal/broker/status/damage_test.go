package status

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestAnActiveBrokerThatDoesNotRespondIsAProblem(t *testing.T) {
	img, _, err := (&metadata.Image{}).Apply(1, []metadata.Record{
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 1}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Fenced: true}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 3}}})
	testkit.Check(t, err)
	a := availability{img: img}
	got := damageProblems(a, []cluster.BrokerResult[[]scrub.Damage]{{Broker: 1, Err: cluster.ErrBrokerDown},
		{Broker: 2, Err: cluster.ErrBrokerDown}, {Broker: 3, Err: scrub.ErrUnsupported}})
	want := []httpapi.Problem{{Kind: "unchecked",
		Cause: "it is unknown whether broker 1 has damaged replicas: it is down or doesn't respond"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
