package sim

import (
	"testing"

	"github.com/kbroker/kbroker/internal/sim/server"
)

func TestSim_finds_what_is_broken_on_purpose(t *testing.T) {
	for _, c := range []struct {
		name   string
		faulty Faulty
		// seed finds it; the invariants are those of which it breaks at least one.
		seed  uint64
		shows []string
		run   Config
	}{
		{"TXN-20 a late record opens a transaction that was asked about before its marker", Faulty{SkipVerified: true}, 36,
			[]string{"LSO", "Progress", "Aborted unseen", "Atomic"}, Config{}},
		{"TXN-22 the last stable offset moves before the marker is committed", Faulty{EarlyLastStable: true}, 11,
			[]string{"LSO"}, Config{}},
		{"FETCH-16 read_committed is given what lies below the high watermark", Faulty{LastStableAtHighWatermark: true}, 1,
			[]string{"Aborted unseen"}, Config{}},
		{"an acknowledgement comes before its sync", Faulty{AckBeforeSync: true}, 3, []string{"Durable"}, Config{}},
		{"a handler answers before the commit", Faulty{Mistakes: server.Mistakes{AckBeforeCommit: true}}, 7,
			[]string{"Durable"}, Config{}},
		{"a handler's wake-up is lost", Faulty{Mistakes: server.Mistakes{LostWakeUps: true}}, 2, []string{"Woken"},
			Config{}},
		{"SESS-04 a session forgets a partition", Faulty{Mistakes: server.Mistakes{ForgetfulSessions: true}}, 1,
			[]string{"Progress"}, Config{}},
		{"IDEM-10 producers are forgotten at a restart", Faulty{ForgetProducers: true}, 1, []string{"Duplicate"}, Config{}},
		{"a transaction's decision is carried out before it is committed", Faulty{DecideBeforeCommit: true}, 16,
			[]string{"Aborted unseen", "Atomic"}, Config{}},
		{"a transaction is complete before its markers are written", Faulty{ReportUnwrittenMarkers: true}, 1,
			[]string{"Atomic"}, Config{}},
		{"a coordinator doesn't learn that the next transaction has begun", Faulty{OverlookBegun: true}, 3,
			[]string{"Atomic", "LSO"}, Config{}},
		{"a decision is overwritten before its markers are committed", Faulty{OweNothing: true}, 61,
			[]string{"Atomic", "LSO"}, Config{}},
		{"a late end of a transaction ends the next one", Faulty{EndAnyEpoch: true}, 4,
			[]string{"Aborted unseen", "Atomic"}, Config{}},
		{"TXN-29 offsets count before their marker", Faulty{OffsetsBeforeMarker: true}, 1,
			[]string{"Commit register"}, Config{}},
		{"IDEM-07 a transaction goes on at any sequence where its beginning is lost", Faulty{AnyFirstSequence: true}, 4,
			[]string{"Beginning"}, Config{Lossy: true}},
		{"a group's members are answered before the commit", Faulty{GroupsBeforeCommit: true}, 11,
			[]string{"Commit register", "No reset", "One owner"}, Config{Groups: true}},
		{"NGRP-23 members commit offsets of partitions that others have", Faulty{AnyMemberCommits: true}, 10,
			[]string{"One owner"}, Config{Groups: true}},
		{"STRM-05 a task goes to another member before its last one has given it up", Faulty{GivenUpAtOnce: true}, 2,
			[]string{"One owner"}, Config{Streams: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			broken := c.run
			broken.Faulty = c.faulty
			broken.simulation().Finds(t, c.run.simulation(), c.seed, c.shows...)
		})
	}
}
