package kbrokertest_test

import (
	"net"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// rawMember is a member of the group billing, which subscribes to orders. It sends only what its test tells it to.
type rawMember struct {
	conn       net.Conn
	id         string
	generation int32
}

func (m *rawMember) connect(t *testing.T, c *kbrokertest.Cluster) *rawMember {
	conn := testkit.Must(c.Dial(t.Context(), "tcp", c.Addrs()[0]))
	t.Cleanup(func() { conn.Close() })
	m.conn = conn
	testkit.Must(testkit.Exchange(conn, &kmsg.FindCoordinatorRequest{CoordinatorKey: "billing"}))
	synctest.Wait()
	return m
}

// join returns the error of a JoinGroup request.
func (m *rawMember) join() error {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}
	r := testkit.Must(testkit.Exchange(m.conn, &kmsg.JoinGroupRequest{Version: 3, Group: "billing", MemberID: m.id,
		SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 30_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	})).(*kmsg.JoinGroupResponse)
	m.id, m.generation = r.MemberID, r.Generation
	return kerr.ErrorForCode(r.ErrorCode)
}

// joinWith joins as the only member, and assigns itself these partitions.
func (m *rawMember) joinWith(t *testing.T, partitions ...int32) {
	testkit.Check(t, m.join())
	a := kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "orders", Partitions: partitions}}}
	r := testkit.Must(testkit.Exchange(m.conn, &kmsg.SyncGroupRequest{Version: 2, Group: "billing", MemberID: m.id,
		Generation:      m.generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: a.AppendTo(nil)}}}))
	testkit.Check(t, kerr.ErrorForCode(r.(*kmsg.SyncGroupResponse).ErrorCode))
}

func TestCreateTopics_rebalances_a_group_that_waits_for_the_topic(t *testing.T) {
	for _, tt := range []struct {
		profile, topic string
		assigned       []int32
		want           string
	}{
		{"dev", "orders", nil, "PreparingRebalance"},
		{"dev", "orders", []int32{0}, "Stable"},
		{"dev", "other", nil, "Stable"},
		{"production", "orders", nil, "Stable"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := kbrokertest.StartCluster(t, 1, kbrokertest.NoPort(), kbrokertest.Flag("profile", tt.profile))
			new(rawMember).connect(t, c).joinWith(t, tt.assigned...)
			c.CreateTopics(t, kbrokertest.NewTopic{Name: tt.topic})
			synctest.Wait()
			expect.Equal(t, "the group's state after creating "+tt.topic, c.GroupInfo(t, "billing").State, tt.want)
		})
	}
}
