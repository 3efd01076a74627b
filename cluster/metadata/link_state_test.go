package metadata

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func (l *linked) state() LinkState { return l.img.LinkState("prod") }

func (l *linked) change(c LinkChange) error {
	ops, err := c.Operations(l.state())
	for _, op := range ops {
		if _, err := l.try(op); err != nil {
			return err
		}
	}
	return err
}

// withOrdersIn returns a link whose only topic is in the given state.
func withOrdersIn(t *testing.T, state MirrorState) *linked {
	l := withLink(t, 1, 2)
	l.do(followOrders)
	l.img, _ = mustApply(t, l.img, MirrorTopic{Link: "prod", State: state}.records("orders")...)
	return l
}

func TestLinkState_moves_a_topic_only_from_the_states_of_each_transition(t *testing.T) {
	orders, ends := []string{"orders"}, []MovedTopic{{Name: "orders", Ends: []int64{0, 0}}}
	mirrors := []MirrorState{Following, Stopped, Promoting}
	for _, state := range append(mirrors, Sealed, Promoted) {
		s := withOrdersIn(t, state).state()
		for name, c := range map[string]struct {
			op   MoveFollowed
			from []MirrorState
			to   MirrorState
		}{
			"StopTopic":              {s.StopTopic("orders", "why"), mirrors, Stopped},
			"ResumeTopics":           {s.ResumeTopics("orders"), []MirrorState{Stopped}, Following},
			"BeginPromotion":         {s.BeginPromotion(orders, Promotion{}), []MirrorState{Following}, Promoting},
			"BeginPromotion, forced": {s.BeginPromotion(orders, Promotion{Force: true}), mirrors, Promoting},
			"DetachTopics":           {s.DetachTopics(orders, 1, "why"), []MirrorState{Following, Stopped}, Promoting},
			"AbandonPromotion":       {s.AbandonPromotion(orders, Promotion{}, "why"), []MirrorState{Promoting}, Following},
			"SealTopics":             {s.SealTopics(ends, Promotion{}), []MirrorState{Promoting}, Sealed},
			"FinishPromotion":        {s.FinishPromotion(orders), []MirrorState{Sealed}, Promoted},
		} {
			l := &linked{t, s.img}
			_, err := l.try(c.op)
			got, _ := l.img.MirrorState("orders")
			want := []any{false, state}
			if slices.Contains(c.from, state) {
				want = []any{true, c.to}
			}
			expect.Equal(t, fmt.Sprintf("success and state after %s from %s", name, state), []any{err == nil, got}, want)
		}
	}
}

func TestLinkState_rejects_a_wrong_transition_and_changes_nothing(t *testing.T) {
	type transition = func(LinkState) LinkChange
	b, own, lock := Baseline{"orders": 1}, Baseline{"orders": 0}, RecoveryLock{UntilMillis: 10}
	nothing := func(LinkState) LinkChange { return LinkChange{} }
	join := func(s LinkState) LinkChange { return s.JoinGroup("g", b) }
	commit := func(s LinkState) LinkChange { return s.CommitGroup("g", b) }
	addOwn := func(s LinkState) LinkChange { return s.AddOwnGroup("g", own) }
	addLate := func(s LinkState) LinkChange { return s.AddLateTopic("g", b, "stock", 2) }
	release := func(s LinkState) LinkChange { return s.ReleaseOwnGroup("g") }
	record := func(state GroupState) transition {
		return func(s LinkState) LinkChange { return s.RecordGroups(map[string]SourceGroup{"g": {State: state}}) }
	}
	expire := func(s LinkState) LinkChange { return s.ExpireCommit("g") }
	take := func(s LinkState) LinkChange { return s.LockRecovery(1, lock) }
	takeLater := func(s LinkState) LinkChange { return s.LockRecovery(10, RecoveryLock{20}) }
	extend := func(s LinkState) LinkChange { return s.ExtendRecovery(lock, RecoveryLock{11}) }
	unlock := func(s LinkState) LinkChange { return s.UnlockRecovery(lock) }
	complete := func(s LinkState) LinkChange { return s.CompleteWave(Link{}, true) }
	importID := func(s LinkState) LinkChange { return s.ImportProducers([]string{"id"}) }
	startOver := func(kept string) transition {
		return func(s LinkState) LinkChange { return JoinChanges(s.StartOver(kept)...) }
	}

	for name, c := range map[string]struct {
		topic       MirrorState
		first, then transition
		want        error
	}{
		"a join after a commit":          {Following, commit, join, nil},
		"a second join":                  {Following, join, join, kerr.InvalidUpdateVersion},
		"a second commit":                {Following, commit, commit, kerr.InvalidUpdateVersion},
		"a moved group as its own":       {Following, join, addOwn, kerr.InvalidRequest},
		"a late topic after a join":      {Following, join, addLate, nil},
		"a late topic after a commit":    {Following, commit, addLate, nil},
		"a late topic without a move":    {Following, nothing, addLate, kerr.InvalidUpdateVersion},
		"releasing its own group":        {Following, addOwn, release, nil},
		"releasing a source's group":     {Following, commit, release, kerr.InvalidRequest},
		"expiring an unknown group":      {Following, commit, expire, nil},
		"expiring a known group":         {Following, record(GroupMoved), expire, kerr.InvalidRequest},
		"storing waiting":                {Following, record(GroupSynced), record(GroupWaiting), kerr.InvalidRequest},
		"a lock that is held":            {Promoted, take, take, kerr.PolicyViolation},
		"a lock that has expired":        {Promoted, take, takeLater, nil},
		"extending its lock":             {Promoted, take, extend, nil},
		"extending another's lock":       {Promoted, takeLater, extend, kerr.InvalidUpdateVersion},
		"releasing its lock":             {Promoted, take, unlock, nil},
		"releasing another's lock":       {Promoted, takeLater, unlock, kerr.InvalidUpdateVersion},
		"completing a sealed wave":       {Sealed, nothing, complete, nil},
		"completing a wave with mirrors": {Promoting, nothing, complete, kerr.InvalidRequest},
		"importing after the seal":       {Sealed, nothing, importID, nil},
		"importing before the seal":      {Promoting, nothing, importID, kerr.InvalidRequest},
		"starting over without topics":   {Promoted, complete, startOver("orders"), nil},
		"starting over with a topic":     {Promoted, complete, startOver("_schemas"), kerr.InvalidRequest},
	} {
		l := withOrdersIn(t, c.topic)
		testkit.Check(t, l.change(c.first(l.state())))
		err := l.change(JoinChanges(l.state().LoseSource(), c.then(l.state())))
		expect.ErrorIs(t, name, err, c.want)
		expect.Equal(t, name+": whether the joined change is stored", l.state().IsSourceUnreachable(), c.want == nil)
	}
}

func TestLinkState_reads_each_stored_wave(t *testing.T) {
	for _, c := range []struct {
		note  string
		topic MirrorState
		want  WaveStage
		valid bool
	}{
		{"", Promoted, FirstWave, true}, {"started", Promoted, LaterWave, true},
		{"[null,null]", Following, LaterWave, true}, {"[null,null]", Sealed, LaterWave, true},
		{"[null,null]", Promoted, WaveComplete, true},
		{"[?", Promoted, WaveComplete, false}, {"?", Promoted, LaterWave, false},
	} {
		l := withOrdersIn(t, c.topic)
		l.do(SetLinkNotes{Link: "prod", Notes: map[string]string{"wave": c.note}})
		valid := len(l.img.NewlyUndecodable(&Image{}, l.img.FullDelta())) == 0
		expect.Equal(t, fmt.Sprintf("stage and validity of %q with a topic that is %s", c.note, c.topic),
			[]any{l.state().Wave(), valid}, []any{c.want, c.valid})
	}
}

func TestLinkState_reports_the_notes_that_it_cannot_decode_and_ignores_unknown_ones(t *testing.T) {
	l, notes := withOrdersIn(t, Promoted), map[string]string{"of/a later version": "?"}
	damaged := []string{"brokers", "tombstones/orders/0", "promoted/orders", "drained/1/0", "transaction/id",
		"recovered/orders", "recovering", "groupstate/g", "group/g", "committed/a/b"}
	for _, name := range damaged {
		notes[name] = "?"
	}
	l.do(SetLinkNotes{Link: "prod", Notes: notes})
	expect.Equal(t, "reported notes", len(l.img.NewlyUndecodable(&Image{}, l.img.FullDelta())), len(damaged))

	s := l.state()
	b, moved := s.Baseline("g")
	_, promoted := s.WaveSourceID("orders")
	_, drained := s.DrainReport(1, Promotion{})
	expect.Equal(t, "the group", []any{s.KnowsGroup("g"), s.Group("g").State.HoldsCopies(), moved, b},
		[]any{true, false, true, Baseline(nil)})
	expect.Equal(t, "brokers, promoted topic and drain", []bool{s.SourceBrokers(nil) != nil, promoted, drained},
		[]bool{false, false, false})
	expect.Equal(t, "partitions that may have missed tombstones", len(s.Tombstones()), 1)
	expect.Equal(t, "producers", s.PendingProducers(), map[string]*MovedProducer{"id": nil})
	expect.Equal(t, "recovered offsets", s.Recovered("orders", 1).Next, []int64{0})
	expect.ErrorIs(t, "taking the lock", l.change(s.LockRecovery(1, RecoveryLock{2})), nil)
}

func TestLinkChange_omits_stored_notes_and_limits_its_operations(t *testing.T) {
	l, reasons := withLink(t), map[string]string{}
	for n := range maxNotesPerChange + 1 {
		reasons[fmt.Sprint(n)] = "why"
	}
	c := l.state().RejectTopics(reasons)
	expect.Equal(t, "operations", len(testkit.Must(c.Operations(l.state()))), 2)
	testkit.Check(t, l.change(c))
	expect.Equal(t, "rejections", l.state().Rejections(), reasons)
	expect.Equal(t, "operations once it is stored", len(testkit.Must(c.Operations(l.state()))), 0)
}
