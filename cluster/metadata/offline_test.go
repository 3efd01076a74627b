package metadata

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestOfflineCauses_adviseAnUncleanElectionOnlyIfItWouldSucceed(t *testing.T) {
	intact := logOf(4, 9)
	for cause, c := range map[string]struct {
		partition string     // broker 2 is fenced
		log       *LogReport // on broker 1
		electable bool
	}{
		"may be only on broker 2":            {"1,2 e5 elr 2", &intact, true},
		"broker 2, which the controller":     {"2 e5 elr 2", nil, false},
		"on broker 1 are still being opened": {"1,2 e5 known 1", nil, false},
		"broker 1 cannot open":               {"1,2 e5 known 1", &LogReport{Unreadable: true, Postponed: true}, false},
		"on broker 1 is unreadable":          {"1,2 e5 known 1", &LogReport{Unreadable: true}, false},
		"on broker 3 is unreadable":          {"1,3 e5 elr 3 offline 3", &intact, true},
		"has holes, and broker 2":            {"1,2 e5 known 1", new(intact.with(damaged)), true},
		"kbroker.stop.on.data.loss":          {"1,2 e5 known 1", &intact, true},
		"no running replica":                 {"1,2 e5", &intact, true},
		"lost or replaced":                   {"1 e5", nil, true},
	} {
		t.Run(cause, func(t *testing.T) {
			s := newReportingStage(t, c.partition)
			s.apply(s.fence(2), s.stopOnLoss("true"))
			if c.log != nil {
				s.apply(s.reports(1, *c.log))
			}

			got := ExplainOffline{}.Causes(s.img, s.env)
			if len(got) != 1 {
				t.Fatalf("causes: got %+v, want one", got)
			}
			if !strings.Contains(got[0].Cause, cause) {
				t.Errorf("cause: got %q, want it to contain %q", got[0].Cause, cause)
			}
			advised := strings.HasSuffix(got[0].Remedy, "unclean --topic=t --partition=0")
			expect.Equal(t, fmt.Sprintf("an unclean election ends the remedy %q", got[0].Remedy), advised, c.electable)

			s.apply(ElectLeaders{Type: UncleanElection})
			if c.electable {
				s.requireLeader("the advised election", 1)
			}
		})
	}
}

func TestOfflineCauses_theCommandAffectsNoPartitionWithAnotherCause(t *testing.T) {
	s := newReportingStage(t, "1 e5")
	add := func(partition int32, state string) []OfflineCause {
		s.img, _ = mustApply(t, s.img, PartitionRecord{testID(1), partition, partitionOf(t, state)})
		return ExplainOffline{}.Causes(s.img, s.env)
	}
	checkRemedy := func(when string, got OfflineCause, suffix string) {
		t.Helper()
		if !strings.HasSuffix(got.Remedy, suffix) {
			t.Errorf("remedy %s: got %q, want it to end with %q", when, got.Remedy, suffix)
		}
	}

	only := add(1, "1 e5")[0]
	expect.Equal(t, "partitions of the only cause", only.Count, 2)
	checkRemedy("with one cause", only, "--all-topic-partitions")
	for topic, want := range map[string]int{"t": 1, "other": 0} {
		expect.Equal(t, "causes for the topic "+topic, len(ExplainOffline{Topic: topic}.Causes(s.img, s.env)), want)
	}

	for n := range int32(maxOfflineCauses) {
		broker := strconv.Itoa(int(10 + n))
		got := add(2+n, broker+" e5 elr "+broker)
		when := fmt.Sprintf("with %d causes", n+2)
		expect.RequireEqual(t, "listed causes "+when, len(got), min(int(n)+2, maxOfflineCauses))
		checkRemedy(when, got[0], "--partition=0")
	}
}
