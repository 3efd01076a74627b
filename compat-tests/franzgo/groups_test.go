package franzgo

import (
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func client(t *testing.T, b *proc.Broker, opts ...kgo.Opt) *kgo.Client {
	return testkit.ClientOf(t, b.Addr, opts...)
}

// After a kill -9 and a restart, a member continues in its generation: it doesn't rejoin, and has the same assignment
// and offsets.
func TestGroupsGoOnAfterKill9_CGRP_40_OFFS_01(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--topic", "t:2")
	cl := client(t, b)
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "g", "consumer", 30000, 30000
	jp := kmsg.NewJoinGroupRequestProtocol()
	jp.Name, jp.Metadata = "range", []byte{0, 1, 0, 0, 0, 1, 0, 1, 't', 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0}
	join.Protocols = append(join.Protocols, jp)
	first, err := join.RequestWith(t.Context(), cl)
	testkit.Check(t, err)
	join.MemberID = first.MemberID
	joined, err := join.RequestWith(t.Context(), cl)
	if err != nil || joined.ErrorCode != 0 {
		t.Fatalf("JoinGroup: got %+v, %v, want no error", joined, err)
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.Generation, sync.MemberID = "g", joined.Generation, joined.MemberID
	sync.ProtocolType, sync.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	sa := kmsg.NewSyncGroupRequestGroupAssignment()
	sa.MemberID, sa.MemberAssignment = joined.MemberID, []byte("assignment")
	sync.GroupAssignment = append(sync.GroupAssignment, sa)
	if resp, err := sync.RequestWith(t.Context(), cl); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("SyncGroup: got %+v, %v, want no error", resp, err)
	}
	commit := func() int16 {
		req := testkit.CommitRequest("g", "t", 0, 42)
		req.Generation, req.MemberID = joined.Generation, joined.MemberID
		resp, err := testkit.Exchange(dial(t, b.Addr), req)
		testkit.Check(t, err)
		return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	if code := commit(); code != 0 {
		t.Fatalf("commit: error %d", code)
	}
	b.Kill()
	b.Restart(t)

	beat := kmsg.NewPtrHeartbeatRequest()
	beat.Group, beat.Generation, beat.MemberID = "g", joined.Generation, joined.MemberID
	if resp, err := beat.RequestWith(t.Context(), cl); err != nil || resp.ErrorCode != 0 {
		t.Errorf("heartbeat after the restart: %v, error %d", err, resp.ErrorCode)
	}
	sync.GroupAssignment = nil
	if resp, err := sync.RequestWith(t.Context(), cl); err != nil || resp.ErrorCode != 0 ||
		string(resp.MemberAssignment) != "assignment" {
		t.Errorf("sync after the restart: %v, %+v", err, resp)
	}
	offsets, err := kadm.NewClient(cl).FetchOffsets(t.Context(), "g")
	testkit.Check(t, err)
	if o, ok := offsets.Lookup("t", 0); !ok || o.At != 42 {
		t.Errorf("offset after the restart: %+v (there: %v)", o, ok)
	}
	if code := commit(); code != 0 {
		t.Errorf("commit after the restart: error %d", code)
	}
}

// While members come and go, no partition ever has two owners, and every record is consumed.
func TestCooperativeGroupOwnsEachPartitionOnce_ACC_01_CGRP_34(t *testing.T) {
	t.Parallel()
	ownsEachPartitionOnce(t, kgo.Balancers(kgo.CooperativeStickyBalancer()), "classic")
}

// The same where the coordinator assigns (KIP-848).
func TestConsumerGroupOwnsEachPartitionOnce_ACC_01_NGRP_10(t *testing.T) {
	t.Parallel()
	ownsEachPartitionOnce(t, kgo.ServerSideBalancer(), "consumer")
}

func ownsEachPartitionOnce(t *testing.T, balancer kgo.Opt, groupType string) {
	t.Helper()
	const members = 4
	g := startGroup(t, 12)
	var all []*kgo.Client
	for range members {
		all = append(all, g.member(balancer))
	}
	g.settle(members, groupType)
	all[0].Close()
	g.settle(members-1, groupType)
}
