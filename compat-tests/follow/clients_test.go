package follow

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A client whose address is pointed at this cluster sends the IDs that it has from the source.
func TestClients_that_arrive_from_the_source_get_errors_that_they_recover_from(t *testing.T) {
	t.Parallel()
	b, here := linked(t, proc.Start(t, "--topic", "orders:1").Addr, "orders")
	heartbeat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	heartbeat.Group, heartbeat.MemberID, heartbeat.MemberEpoch = "billing", "AAAAAAAAAAAAAAAAAAAAAw", 4
	testkit.Eventually(t, patience, func() error {
		resp, err := heartbeat.RequestWith(t.Context(), here.raw)
		if err != nil {
			return err
		}
		return same(resp.ErrorCode, kerr.UnknownMemberID.Code)
	})
	endsWith := func(want *kerr.Error) {
		testkit.Eventually(t, patience, func() error {
			resp, err := (&kmsg.EndTxnRequest{TransactionalID: "payments", ProducerID: 7}).RequestWith(t.Context(), here.raw)
			if err != nil {
				return err
			}
			return same(resp.ErrorCode, want.Code)
		})
	}
	endsWith(kerr.InvalidProducerIDMapping)
	b.promoting("--quiet", "99s")
	endsWith(kerr.ConcurrentTransactions)
}

func offsetsAreCurrent(t *testing.T, s source) {
	from := at(t, s.addr)
	from.create("assigned", 1)
	from.write("assigned", 0, 5)
	_, here := linked(t, s.addr, "assigned", "--interval", "1h")
	awaitSame(from, here, "assigned")
	var offsets kadm.Offsets
	offsets.AddOffset("assigned", 0, 4, -1)
	testkit.Eventually(t, patience, func() error { return from.CommitAllOffsets(t.Context(), "assigned", offsets) })
	var fetched kadm.OffsetResponses
	testkit.Eventually(t, patience, func() (err error) {
		fetched, err = here.FetchOffsets(kadm.RequireStable(t.Context()), "assigned")
		return err
	})
	o, _ := fetched.Lookup("assigned", 0)
	testkit.Check(t, same(o.At, 4))
}

func TestLink_owns_its_topic_names(t *testing.T) {
	t.Parallel()
	source := proc.Start(t, "--topic", "orders:1")
	b, here := linked(t, source.Addr, ".*", "--interval", "1h")
	if out, err := b.try("start", "self", "--from", b.Addr); err == nil || !strings.Contains(out, "this cluster itself") {
		t.Errorf("a link to itself: %v\n%s", err, out)
	}
	autoCreate := func(topic string) kmsg.MetadataResponseTopic {
		r := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		return testkit.Must(r.RequestWith(t.Context(), here.raw)).Topics[0]
	}
	from := at(t, source.Addr)
	from.create("fresh", 3)
	from.create("explicit", 2)
	if _, err := here.CreateTopic(t.Context(), 1, 1, nil, "explicit"); !errors.Is(err, kerr.TopicAlreadyExists) {
		t.Errorf("creating a topic that the source has: %v", err)
	}
	testkit.Eventually(t, patience, func() error {
		return errors.Join(same(len(autoCreate("fresh").Partitions), 3), same(len(autoCreate("local").Partitions), 1))
	})
	source.Kill()
	testkit.Check(t, same(autoCreate("unknown").ErrorCode, kerr.UnknownTopicOrPartition.Code))
	testkit.Check(t, same(testkit.Must(here.ListTopics(t.Context())).Has("unknown"), false))
}
