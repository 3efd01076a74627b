package metadata

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A new controller hasn't heard from broker 3 yet, which has all records. Broker 1 was out of sync.
func TestElectLeaders_an_unclean_election_passes_over_no_broker_that_may_be_running(t *testing.T) {
	request := ElectLeaders{Type: UncleanElection, Topics: []PartitionsOf{{"t", []int32{0}}}}
	afterOutage := func(t *testing.T) *stage {
		s := newReportingStage(t, "1,2,3 isr 2,3 leader 3 e4")
		s.env.Observed.Absent = []int32{1, 2, 3}
		s.restart(1, 2)
		s.apply(s.fence(2), s.reports(1, logOf(4, 5)))
		s.requireLeader("the outage", noBroker)
		return s
	}

	t.Run("it is rejected until the controller knows", func(t *testing.T) {
		s := afterOutage(t)
		decision := testkit.Must(request.Decide(s.img, s.env))
		expect.RequireEqual(t, "number of records", len(decision.Records), 0)
		rejection := decision.Result.([]TopicElections)[0].Partitions[0].Err
		expect.Equal(t, "error code", rejection.Kafka.Code, kerr.EligibleLeadersNotAvailable.Code)
		expect.Equal(t, "whether it names the broker: "+rejection.Error(),
			strings.Contains(rejection.Error(), "broker 3"), true)
	})
	t.Run("the broker leads once it is heard", func(t *testing.T) {
		s := afterOutage(t)
		s.apply(request)
		s.env.Observed.Absent = nil
		s.apply(ElectMissingLeaders{})
		s.requireLeader("its heartbeat", 3)
	})
	t.Run("it succeeds once the broker is fenced", func(t *testing.T) {
		s := afterOutage(t)
		s.apply(s.fence(3), request)
		s.requireLeader("the request", 1)
	})
}
