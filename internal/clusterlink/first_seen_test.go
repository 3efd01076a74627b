package clusterlink

import (
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestPromotion_waits_as_long_as_requested_whatever_the_requesters_clock_shows(t *testing.T) {
	const wait = 10 * time.Second
	for _, skew := range []time.Duration{-30 * time.Second, 0, 30 * time.Second} {
		withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
			requested := time.Now().Add(skew)
			l.moveOrders(metadata.Promotion{BegunMillis: requested.UnixMilli(), DeadlineMillis: requested.Add(wait).UnixMilli(),
				QuietMillis: time.Hour.Milliseconds()}, metadata.Promoting)
			attempts := map[metadata.Promotion]*attempt{}
			stateAfter := func(d time.Duration) metadata.MirrorState {
				time.Sleep(d)
				l.stepPromotions(t.Context(), l.w.Image(), attempts)
				return l.w.state("orders")
			}

			expect.Equal(t, fmt.Sprint("states at the start, before and after the deadline, with a skew of ", skew),
				[]metadata.MirrorState{stateAfter(0), stateAfter(wait - time.Second), stateAfter(2 * time.Second)},
				[]metadata.MirrorState{metadata.Promoting, metadata.Promoting, metadata.Following})
			l.firstSeen.observe(l.w.Image(), l.Name)
			expect.Equal(t, "events that are remembered after the promotion", len(l.firstSeen.events), 0)
		})
	}
}

func TestDrainReports_have_the_time_of_a_direct_write_on_the_local_clock(t *testing.T) {
	withScriptedLink(t, Start{Forward: true}, func(t *testing.T, l *scriptedLink) {
		p := metadata.Promotion{BegunMillis: time.Now().Add(-30 * time.Second).UnixMilli()}
		l.moveOrders(p, metadata.Promoting)
		l.setFenced(2, true)
		written := time.Now().Add(-time.Second)
		l.setNote(brokerPrefix(drainedNote, 1)+fmt.Sprint(p.BegunMillis),
			asJSON(metadata.DrainReport{DirectWriteMillis: l.firstSeen.toRequester(p, written)}))

		expect.Equal(t, "reports", testkit.Must(l.drainReports(p)),
			[]metadata.DrainReport{{DirectWriteMillis: written.UnixMilli()}})
	})
}

// If the time of the sealing were forgotten, the wait for the source's transactions would restart in each step.
func TestFirstSeen_remembers_when_a_topic_was_sealed(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.moveOrders(metadata.Promotion{BegunMillis: 1}, metadata.Promoting, metadata.Sealed)
		topic, _ := l.w.Image().MirrorTopic("orders")
		for range 2 {
			l.firstSeen.observe(l.w.Image(), l.Name)
			time.Sleep(time.Second)
		}
		expect.Equal(t, "time since the sealing was first seen", time.Since(l.firstSeen.at(topic.SealedMillis)),
			2*time.Second)
	})
}
