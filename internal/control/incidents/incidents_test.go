package incidents

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

var ordersID = [16]byte{1}

// onlyOrders is a cluster whose only topic is orders, with two partitions.
var onlyOrders = Topics{
	Name:       func(id [16]byte) string { return map[[16]byte]string{ordersID: "orders"}[id] },
	Partitions: func(name string) int32 { return map[string]int32{"orders": 2}[name] },
}

func respond(l *List, errors ...Error) {
	var r Response
	for _, e := range errors {
		r.Add(e)
	}
	l.NoteErrors(r)
}

func TestIsRoutine_covers_what_healthy_clients_get(t *testing.T) {
	for _, c := range []struct {
		api  kmsg.Key
		err  *kerr.Error
		want bool
	}{
		{kmsg.ApiVersions, kerr.UnsupportedVersion, true},
		{kmsg.JoinGroup, kerr.MemberIDRequired, true},
		{kmsg.Heartbeat, kerr.RebalanceInProgress, true},
		{kmsg.Fetch, kerr.FencedLeaderEpoch, true},
		{kmsg.CreateTopics, kerr.TopicAlreadyExists, true},
		{kmsg.JoinGroup, kerr.NotCoordinator, true},
		{kmsg.Fetch, kerr.FetchSessionIDNotFound, true},
		{kmsg.Heartbeat, kerr.UnknownMemberID, true},
		{kmsg.OffsetCommit, kerr.UnknownMemberID, false},
		{kmsg.TxnOffsetCommit, kerr.UnknownMemberID, false},
		{kmsg.Produce, kerr.UnsupportedVersion, false},
	} {
		expect.Equal(t, c.api.Name()+" "+c.err.Message, IsRoutine(c.api.Int16(), c.err.Code), c.want)
	}
}

func TestList_counts_a_response_once_for_each_topic_by_name_or_ID(t *testing.T) {
	var l List
	tooLarge := kerr.MessageTooLarge.Code
	respond(&l, Error{Code: tooLarge, Topic: "orders", Injected: true})
	respond(&l, Error{Code: tooLarge, Topic: "orders"}, Error{Code: tooLarge, Topic: "orders", Partition: 1})
	respond(&l, Error{Code: tooLarge, TopicID: ordersID})

	expect.Equal(t, "errors", l.All(onlyOrders).Errors.Entries, []Counted[Error]{
		{Error{Code: tooLarge, Topic: "orders", Partition: -1}, 2},
		{Error{Code: tooLarge, Topic: "orders", Partition: -1, Injected: true}, 1},
	})
}

func TestList_counts_a_repeated_error_with_one_allocation(t *testing.T) {
	var l List
	e := Error{ClientID: "shop", Code: kerr.MessageTooLarge.Code, Topic: "orders"}
	if n := testing.AllocsPerRun(10, func() { respond(&l, e, e) }); n > 1 {
		t.Errorf("allocations: got %v, want at most 1", n)
	}
}

func TestList_omits_the_unknown_topics_and_partitions_that_exist_by_now(t *testing.T) {
	var l List
	unknown := kerr.UnknownTopicOrPartition.Code
	respond(&l, Error{Code: unknown, Topic: "orders", Partition: -1})
	respond(&l, Error{Code: unknown, Topic: "orders", Partition: 1})
	respond(&l, Error{Code: kerr.UnknownTopicID.Code, TopicID: ordersID})
	respond(&l, Error{Code: unknown, Topic: "orders", Partition: 2}, Error{Code: unknown, Topic: "orders"})
	respond(&l, Error{Code: unknown, Topic: "ordres", Partition: 0})
	respond(&l, Error{Code: unknown, Topic: "ordres", Partition: 1})
	respond(&l, Error{Code: unknown, Topic: "orders", Injected: true})

	expect.Equal(t, "errors", l.All(onlyOrders).Errors.Entries, []Counted[Error]{
		{Error{Code: unknown, Topic: "orders", Partition: 2}, 1},
		{Error{Code: unknown, Topic: "ordres", Partition: -1}, 2},
		{Error{Code: unknown, Topic: "orders", Partition: -1, Injected: true}, 1},
	})
}

func TestList_counts_repetitions_and_a_total_of_the_rest_once_it_is_full(t *testing.T) {
	var l List
	var wide []Error
	for i := range maxEntries + 5 {
		name := fmt.Sprint(i)
		wide = append(wide, Error{Code: kerr.InvalidTopicException.Code, Topic: name})
		l.NoteRejectedSchema(name, strings.Repeat("x", 1<<16))
		l.NoteCreatedTopic(CreatedTopic{Topic: name})
		l.NoteDeparture(modern.Departure{Group: name})
		l.ExpectEviction(name)
	}
	respond(&l, wide[:maxResponseErrors+1]...)
	for _, e := range wide[maxResponseErrors+1:] {
		respond(&l, e)
	}
	respond(&l, wide[0])

	all := l.All(onlyOrders)
	expect.Equal(t, "entries", []int{len(all.Errors.Entries), len(all.RejectedSchemas.Entries),
		len(all.CreatedTopics.Entries), len(all.Departures.Entries), len(l.evicting)},
		[]int{maxEntries, maxEntries, maxEntries, maxEntries, maxEntries})
	expect.Equal(t, "unlisted", []int{all.Errors.Unlisted, all.RejectedSchemas.Unlisted, all.CreatedTopics.Unlisted,
		all.Departures.Unlisted}, []int{5, 5, 5, 5})
	expect.Equal(t, "the count of the first error", all.Errors.Entries[0].Count, 2)
	expect.Equal(t, "a long reason", all.RejectedSchemas.Entries[0].Incident.Reason, strings.Repeat("x", 512)+"...")

	l.Clear()
	expect.Equal(t, "after Clear", l.All(onlyOrders), Summary{})
}

func TestList_has_room_for_errors_after_many_unknown_topics(t *testing.T) {
	var l List
	for i := range maxEntries {
		respond(&l, Error{ClientID: fmt.Sprint(i), Code: kerr.UnknownTopicOrPartition.Code, Topic: "orders"})
	}
	denied := Error{Code: kerr.TopicAuthorizationFailed.Code, Topic: "orders", Partition: -1}
	respond(&l, denied)
	expect.Equal(t, "errors", l.All(onlyOrders).Errors, Counts[Error]{Entries: []Counted[Error]{{denied, 1}}})
}
