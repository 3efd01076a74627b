package quorum

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSessionBackoff_lengthens_the_session_after_premature_fencings(t *testing.T) {
	type change struct {
		at     int64
		broker int32
		fenced bool
		epoch  int64
	}
	flaps := func(times int, away int64) (changes []change) {
		for i := range int64(times) {
			changes = append(changes, change{20_000 * i, 1, true, 1}, change{20_000*i + away, 1, false, 1})
		}
		return changes
	}
	// freeze fences four brokers within 300 ms, and unfences them a second later.
	freeze := func(at int64) (changes []change) {
		for i := range int64(8) {
			changes = append(changes, change{at + 1000*(i/4) + 100*(i%4), int32(1 + i%4), i < 4, 1})
		}
		return changes
	}
	// In a cascade, a broker is fenced every 3 s, and the previous one returns just afterwards.
	cascade := []change{{0, 1, true, 1}}
	for i := range int32(12) {
		at := 3000 * int64(i+1)
		cascade = append(cascade, change{at, 1 + (i+1)%4, true, 1}, change{at + 100, 1 + i%4, false, 1})
	}
	for _, c := range []struct {
		name     string
		settings []string
		changes  []change
		at, want int64
	}{
		{"one premature fencing changes nothing", nil, flaps(1, 500), 60_000, 2000},
		{"the second doubles the session", nil, flaps(2, 500), 60_000, 4000},
		{"it has a limit", nil, flaps(8, 500), 200_000, maxSessionMillis},
		{"it returns to normal", nil, flaps(8, 500), 200_000 + recentWindowMillis, 2000},
		{"a long absence was no mistake", nil, flaps(8, 6000), 200_000, 2000},
		{"a configured session is fixed", []string{"broker.session.timeout.ms", "2000"}, flaps(8, 500), 200_000, 2000},
		{"restarts do not count", nil,
			[]change{{0, 1, true, 2}, {100, 1, false, 2}, {200, 1, true, 3}, {300, 1, false, 3}}, 1000, 2000},
		{"brokers that are fenced together count however long they are away", nil,
			[]change{{0, 1, true, 1}, {100, 2, true, 1}, {200, 3, true, 1}, {9000, 2, false, 1}, {9100, 3, false, 1}},
			10_000, 4000},
		{"brokers that are fenced together double it once", nil, freeze(0), 60_000, 4000},
		{"also after an earlier fencing", nil, append(flaps(1, 500), freeze(30_000)...), 60_000, 4000},
		{"each freeze doubles it again", nil, slices.Concat(freeze(0), freeze(30_000)), 60_000, 8000},
		{"a cascade reaches the limit", nil, cascade, 60_000, maxSessionMillis},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, img := newSessionBackoff(metadatatest.Static(t, c.settings...)), metadatatest.Image(t, 4)
			b.observe(0, img)
			for _, change := range c.changes {
				var err error
				img, _, err = img.Apply(img.Index+1, []metadata.Record{metadata.BrokerRecord{
					BrokerInfo: metadata.BrokerInfo{ID: change.broker, Epoch: change.epoch, Fenced: change.fenced}}})
				testkit.Check(t, err)
				b.observe(change.at, img)
			}
			expect.Equal(t, "session timeout in milliseconds", b.sessionMillis(c.at), c.want)
		})
	}
}
