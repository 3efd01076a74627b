package quorum

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestQueuedWritesAreCombinedUpToASnapshotOrAnotherJob(t *testing.T) {
	write := func(w logWrite, term uint64, indexes ...uint64) diskJob {
		for _, index := range indexes {
			w.entries = append(w.entries, &raftpb.Entry{Index: &index, Term: &term})
		}
		return diskJob{write: &raftWrite{logWrite: w, isVote: w.newState}}
	}
	d := diskQueue{queued: []diskJob{
		write(logWrite{changed: 3, durable: true}, 1, 4, 5, 6), write(logWrite{newState: true, term: 2, vote: 7}, 2, 5),
		write(logWrite{}, 0), write(logWrite{}, 2, 6),
		write(logWrite{snapshot: &raftpb.Snapshot{}}, 0), write(logWrite{}, 2, 20), write(logWrite{}, 3, 20),
		{run: func() error { return nil }}, write(logWrite{}, 0),
	}}
	for i, want := range []string{
		"entries [4/1 5/2 6/2], state true 2 7, changed 3, durable true, snapshot false",
		"entries [20/3], state false 0 0, changed 0, durable false, snapshot true",
		"another job",
		"entries [], state false 0 0, changed 0, durable false, snapshot false",
	} {
		d.running = &runningJob{jobs: d.take()}
		got, vote := "another job", false
		if d.running.jobs[0].write != nil {
			w := combineWrites(d.running.jobs)
			var entries []string
			for _, e := range w.entries {
				entries = append(entries, fmt.Sprint(e.GetIndex(), "/", e.GetTerm()))
			}
			got, vote = fmt.Sprintf("entries %v, state %t %d %d, changed %d, durable %t, snapshot %t", entries, w.newState,
				w.term, w.vote, w.changed, w.durable, w.snapshot != nil), w.newState
		}
		expect.Equal(t, fmt.Sprint("job ", i), got, want)
		expect.Equal(t, fmt.Sprint("storesVote during job ", i), d.storesVote(), vote)
		expect.Equal(t, fmt.Sprint("idle during job ", i), d.idle(), false)
	}

	d.running = nil
	expect.Equal(t, "idle after the last job", d.idle(), true)
}
