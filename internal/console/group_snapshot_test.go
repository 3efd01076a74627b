package console

import (
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/lag"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestGroupSnapshot_KeepsABoundedHistoryOfExistingGroups(t *testing.T) {
	s, now := &groupSnapshot{}, time.Unix(1e9, 0)
	look := func(after time.Duration, name string) {
		now = now.Add(after)
		s = s.next(now, []*group{{Name: name}}, &lag.Samples{})
	}
	for range 20 * maxSamples {
		look(time.Second, "g")
	}
	samples := s.samples["g"]
	if len(samples) != maxSamples || samples[1][0]-samples[0][0] != lag.SampleInterval.Milliseconds() {
		t.Errorf("%d samples, beginning with %v", len(samples), samples[:2])
	}
	if look(time.Hour, "g"); len(s.samples["g"]) != 1 {
		t.Error("a line is drawn through the time in which nobody looked")
	}
	if look(time.Second, "other"); len(s.samples) != 1 {
		t.Error("a deleted group keeps its history")
	}
}

func TestGroupSnapshot_lists_a_group_once_among_the_readers_of_a_topic(t *testing.T) {
	g := &group{Name: "g", Progress: []lag.Position{{ID: lag.ID{Topic: "t"}}, {ID: lag.ID{Topic: "t", Partition: 1}}}}
	s := new(groupSnapshot).next(time.Unix(1e9, 0), []*group{g}, &lag.Samples{})
	expect.Equal(t, "readers of the topic", len(s.readers["t"]), 1)
}

func TestGroupSampler_remembers_the_groups_that_were_opened_last(t *testing.T) {
	s := newGroupSampler(nil)
	for _, name := range strings.Fields("a b c d e f g h i j a k k") {
		s.noteOpened(name)
	}
	expect.Equal(t, "opened groups", strings.Join(s.opened, " "), "c d e f g h i j a k")
}
