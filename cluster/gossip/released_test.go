package gossip

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReleased_members_are_encoded_and_understood_as_by_other_versions(t *testing.T) {
	want := Member{
		Directory: [16]byte{1, 2, 3, 15: 16}, NodeID: 2, ClusterID: "Iw2J32raRq2ikuLUUQ_oag", Formed: true, Expect: 3,
		Internal: "broker-2:7946", Rack: "a", Version: "1.4.0",
		Load: 70_000, StartedMillis: 1_700_000_000_000,
	}
	form := released.Form(t, "member.bin", want.encode())
	got, err := decodeMember(form)
	testkit.Check(t, err)
	released.Same(t, "member.bin", got, want)

	want.DeletedEarlyBytes = 1 << 40
	form = released.Form(t, "member-deleted-early.bin", want.encode())
	released.Same(t, "member-deleted-early.bin", testkit.Must(decodeMember(form)), want)

	want.Formation = 1<<63 | 5
	form = released.Form(t, "member-formation.bin", want.encode())
	released.Same(t, "member-formation.bin", testkit.Must(decodeMember(form)), want)

	want.DiskTooSlow = true
	form = released.Form(t, "member-slow-disk.bin", want.encode())
	released.Same(t, "member-slow-disk.bin", testkit.Must(decodeMember(form)), want)

	want.Gossip = "where it comes from, which isn't sent"
	released.Filled(t, want)
	got, err = decodeMember(append(form, "what a later version adds"...))
	expect.ErrorIs(t, "decoding a member with unknown trailing bytes", err, nil)
	expect.Equal(t, "version of that member", got.Version, want.Version)
}
