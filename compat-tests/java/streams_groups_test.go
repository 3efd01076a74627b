package java

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// keepStreamsGroups makes two streams groups for the tools to look at: "sleeping" has only committed offsets,
// "counting" has a member until the test ends. Both read the topic "words".
func keepStreamsGroups(t *testing.T, addr string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ClientID("word-count"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopics(ctx, 2, 1, nil, "words"); err != nil {
		t.Fatal(err)
	}
	// Kafka rejects offset commits until its broker knows the topic.
	if err := newSettler(t, addr).awaitLed(ctx, "words"); err != nil {
		t.Fatal(err)
	}
	broker := cl.SeedBrokers()[0] // the client doesn't know that these requests are for a coordinator
	join := func(group string) *kmsg.StreamsGroupHeartbeatRequest {
		var o kadm.Offsets
		o.AddOffset("words", 0, 0, -1)
		if err := adm.CommitAllOffsets(ctx, group, o); err != nil {
			t.Fatal(err)
		}
		r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.ProcessID = group, "member", 60_000, new("process")
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		s := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
		s.SubtopologyID, s.SourceTopics = "0", []string{"words"}
		r.Topology = new(kmsg.NewStreamsGroupHeartbeatRequestTopology())
		r.Topology.Subtopologies = append(r.Topology.Subtopologies, s)
		return r
	}
	beat := func(r *kmsg.StreamsGroupHeartbeatRequest) {
		resp, err := r.RequestWith(ctx, broker)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			t.Errorf("heartbeat of %s at %s: %v", r.Group, addr, err)
			stop()
			return
		}
		r.MemberEpoch, r.Topology = resp.MemberEpoch, nil
	}
	await := func(r *kmsg.StreamsGroupHeartbeatRequest) { // a new group waits for more members
		for beat(r); ctx.Err() == nil; beat(r) {
			if d, err := describeStreamsGroup(ctx, broker, r.Group); err == nil && d.State == "Stable" {
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	sleeping, counting := join("sleeping"), join("counting")
	await(sleeping)
	sleeping.MemberEpoch = -1
	beat(sleeping)
	await(counting)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			beat(counting)
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Second):
			}
		}
	}()
	t.Cleanup(func() {
		stop()
		<-done
		cl.Close()
	})
}

func describeStreamsGroup(ctx context.Context, broker *kgo.Broker,
	group string) (d kmsg.StreamsGroupDescribeResponseGroup, err error) {
	r := kmsg.NewPtrStreamsGroupDescribeRequest()
	r.Groups = []string{group}
	resp, err := r.RequestWith(ctx, broker)
	if err != nil {
		return d, err
	}
	return resp.Groups[0], nil
}
