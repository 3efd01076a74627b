package formation

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func releasedProposal() *Proposal {
	return &Proposal{Ballot: Ballot{Round: 7, Proposer: dir("b")}, ClusterID: "Iw2J32raRq2ikuLUUQ_oag",
		InitialVoters: []InitialVoter{
			{Directory: dir("a"), NodeID: 1, Internal: "broker-1:7946"}, {Directory: dir("b"), NodeID: 2,
				Internal: "broker-2:7946"}, {Directory: dir("c"), NodeID: 3, Internal: "broker-3:7946"},
		}}
}

// The stored state of a node that has promised to form a cluster, or has formed one.
func TestReleased_state_file_keeps_its_form(t *testing.T) {
	p := releasedProposal()
	promised := state{Version: stateVersion, Directory: dir("b"), Seen: p.Ballot, Promised: p, Decided: true}
	formed := state{Version: stateVersion, Directory: dir("b"), Seen: Ballot{Round: 8, Proposer: dir("c")}, Promised: p,
		Released: true, Formed: p.formed(dir("b"))}
	for form, want := range map[string]state{"promised": promised, "formed": formed} {
		written, stored := &Formation{cfg: Config{FS: vfs.NewMem(vfs.MemOptions{}), MetadataDir: "/data"}},
			&Formation{cfg: Config{FS: vfs.NewMem(vfs.MemOptions{}), MetadataDir: "/data"}}
		testkit.Check(t, written.store(want))
		b, err := vfs.ReadFile(written.cfg.FS, "/data/cluster-formation", maxStateFile)
		testkit.Check(t, err)
		testkit.Check(t, vfs.ReplaceFile(stored.cfg.FS, "/data", "cluster-formation",
			released.Form(t, "cluster-formation-"+form, b)))
		got, err := stored.readState()
		testkit.Check(t, err)
		released.Same(t, form, got, want)
	}
	released.Filled(t, promised, formed)
}

// The requests between nodes. There is a file for each, with its first byte as a number and then the rest.
func TestReleased_requests_keep_their_form(t *testing.T) {
	p := releasedProposal()
	join := &joinRequest{NodeID: 4, Directory: dir("d"), Internal: "broker-4:7946"}
	var all []any
	for _, r := range []request{
		{kind: kindPromise, Proposal: p}, {kind: kindCommit, Proposal: p}, {kind: kindQuery, Proposal: p, Release: true},
		{kind: kindJoin, Join: join, ClusterID: p.ClusterID}, {kind: kindIdentify},
	} {
		b := r.encode()
		name := fmt.Sprintf("request-%d.txt", r.kind)
		form := released.Form(t, name, fmt.Appendf(nil, "%d %s\n", b[0], b[1:]))
		_, body, _ := strings.Cut(strings.TrimSuffix(string(form), "\n"), " ")
		got, err := decodeRequest(append([]byte{byte(r.kind)}, body...))
		expect.ErrorIs(t, "decoding "+name, err, nil)
		released.Same(t, name, got, r)
		all = append(all, r)
	}
	released.Filled(t, all...)
}

func TestReleased_responses_keep_their_form(t *testing.T) {
	p := releasedProposal()
	var all []any
	for _, a := range []response{
		{Result: "promised"}, {Result: "busy", Seen: p.Ballot, Held: p}, {Result: "never", Seen: p.Ballot}, {Result: "gone"},
		{Result: "unfit", Reason: "another cluster's"},
		{Result: "formed", Joined: p.formed(dir("a"))}, {Result: "joined", Joined: p.formed(dir("a"))},
		{Result: "later", Reason: "busy"}, {Result: "refused", Reason: "taken"},
		{Result: "here", Directory: dir("a"), NodeID: 1, ClusterID: p.ClusterID},
	} {
		name := "answer-" + string(a.Result) + ".txt"
		got, err := decodeResponse(released.Form(t, name, append(a.encode(), '\n')))
		expect.ErrorIs(t, "decoding "+name, err, nil)
		released.Same(t, name, got, a)
		all = append(all, a)
	}
	released.Filled(t, all...)

	said := [...]verdict{resultPromised, resultBusy, resultNever, resultNoPromise, resultIneligible, resultFormed,
		resultJoined, resultRetry,
		resultRejected, resultIdentity}
	for i, v := range said {
		expect.Equal(t, "text of a verdict, compared with released versions", v, all[i].(response).Result)
	}
}
