package kbrokertest_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestReport_has_the_offsets_of_fetches_and_lookups(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	for _, value := range []string{"a", "b", "c"} {
		b.ProduceText(t, "orders", value)
	}
	b.ClearRequests(t)
	conn := testkit.Dial(t, b.Addr())
	send := func(version int16, req kmsg.Request) {
		req.SetVersion(version)
		testkit.Must(testkit.Exchange(conn, req))
	}
	for _, timestamp := range []int64{-1, -2, 1 << 60} {
		send(4, testkit.ListOffsetsRequest("orders", 0, timestamp))
	}
	for _, offset := range []int64{1, 9} {
		send(11, testkit.FetchRequest("orders", offset))
	}
	b.Fail(t, kbrokertest.Fault{API: "Fetch", NoAnswer: true})
	withheld := testkit.FetchRequest("orders", 0)
	withheld.Version = 11
	testkit.Must(conn.Write(testkit.Frame("shop", withheld, 7)))
	b.AwaitRequests(t, kbrokertest.RequestFilter{API: "Fetch"}, 3)

	_, requests, _ := strings.Cut(b.Report(), "empty fetches:\n")
	var got []string
	for line := range strings.Lines(requests) {
		_, request, _ := strings.Cut(strings.TrimSpace(line), ": ")
		got = append(got, request)
	}
	expect.Equal(t, "the last requests", got, []string{
		"ListOffsets orders: ok (orders-0 latest is 3)",
		"ListOffsets orders: ok (orders-0 earliest is 0)",
		"ListOffsets orders: ok (orders-0 offset for timestamp 1152921504606846976 is none)",
		"Fetch orders: ok (orders-0 from 1 got 1-2, end 3)",
		"Fetch orders: OFFSET_OUT_OF_RANGE (orders-0 from 9)",
		"Fetch orders: withheld, injected noAnswer",
	})
}

func TestReport_omits_a_member_that_was_simply_closed(t *testing.T) {
	const normal, timeout = "the consumer is being closed", "consumer poll timeout has expired."
	for name, c := range map[string]struct {
		reason   string
		then     func(*testing.T, *kbrokertest.Broker)
		isListed bool
	}{
		"a normal close": {normal, nil, false},
		"a poll timeout": {timeout, nil, true},
		"with lag": {normal, func(t *testing.T, b *kbrokertest.Broker) {
			b.ProduceText(t, "orders", "unread")
		}, true},
		"with an error": {normal, func(t *testing.T, b *kbrokertest.Broker) {
			cl := testkit.ClientOf(t, b.Addr(), kgo.ClientID("shop"))
			testkit.Must(cl.SeedBrokers()[0].Request(t.Context(), &kmsg.DeleteGroupsRequest{Groups: []string{"none"}}))
		}, true},
		"with another client's error": {normal, func(t *testing.T, b *kbrokertest.Broker) {
			cl := testkit.ClientOf(t, b.Addr(), kgo.ClientID("admin"))
			testkit.Must(cl.SeedBrokers()[0].Request(t.Context(), &kmsg.DeleteGroupsRequest{Groups: []string{"none"}}))
		}, false},
		"in a group that was deleted": {normal, func(t *testing.T, b *kbrokertest.Broker) {
			testkit.Must(testkit.ClientOf(t, b.Addr()).Request(t.Context(),
				&kmsg.DeleteGroupsRequest{Groups: []string{"billing"}}))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
			cl := testkit.ClientOf(t, b.Addr(), kgo.ClientID("shop"))
			subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}
			join := &kmsg.JoinGroupRequest{Group: "billing", ProtocolType: "consumer", SessionTimeoutMillis: 60_000,
				RebalanceTimeoutMillis: 60_000,
				Protocols:              []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}}
			join.MemberID = testkit.Must(join.RequestWith(t.Context(), cl)).MemberID
			joined := testkit.Must(join.RequestWith(t.Context(), cl))
			testkit.Must((&kmsg.SyncGroupRequest{Group: "billing", MemberID: join.MemberID, Generation: joined.Generation,
				ProtocolType: joined.ProtocolType, Protocol: joined.Protocol}).RequestWith(t.Context(), cl))
			testkit.Must((&kmsg.LeaveGroupRequest{Group: "billing",
				Members: []kmsg.LeaveGroupRequestMember{{MemberID: join.MemberID, Reason: &c.reason}}}).
				RequestWith(t.Context(), cl))
			if c.then != nil {
				c.then(t, b)
			}
			if report := b.Report(); strings.Contains(report, "billing: shop left") != c.isListed {
				t.Errorf("the member is listed: want %t, got:\n%s", c.isListed, report)
			}
		})
	}
}

func TestReport_omits_the_error_with_which_an_admin_client_finds_a_classic_group(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	cl := testkit.ClientOf(t, b.Addr())
	testkit.Must(cl.Request(t.Context(), testkit.CommitRequest("billing", "orders", 0, 0)))
	resp := testkit.Must((&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"billing"}}).RequestWith(t.Context(), cl))
	expect.RequireEqual(t, "the error", resp.Groups[0].ErrorCode, 69)
	if got := incidentsOf(b.Control); strings.Contains(got, "GROUP_ID_NOT_FOUND") {
		t.Errorf("the report has the error:%s", got)
	}
}
