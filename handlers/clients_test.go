package handlers

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/base/owntags"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func (b *adminBroker) listClients(version int16, topic string) []clients.Client {
	b.t.Helper()
	resp := ask[*kmsg.DescribeClusterResponse](b, version, clients.Query{Topic: topic}.Request())
	all, missing := clients.Combine([]clients.Outcome{{Broker: 1, Response: resp}})
	if missing != nil {
		b.t.Fatal(missing)
	}
	return all.Clients
}

func TestDescribeCluster_has_the_clients_only_on_request(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(2, "orders", "notes")
	small, large := values([]byte("a")), values(make([]byte, 500))
	req := produceOf("orders", large)
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, produceTopicOf("orders", 1, small).Partitions[0],
		produceTopicOf("orders", 2, large).Partitions[0]) // the last partition doesn't exist
	req.Topics = append(req.Topics, produceTopicOf("notes", 0, small))
	ask[*kmsg.ProduceResponse](b, 9, req)
	ask[*kmsg.FetchResponse](b, 12, fetchOf(0, fetchTopicOf("orders", 0, 0)))

	for version := range int16(3) {
		plain := ask[*kmsg.DescribeClusterResponse](b, version, kmsg.NewPtrDescribeClusterRequest())
		expect.Equal(t, "tagged fields that nobody has asked for", plain.UnknownTags.Len(), 0)

		got := b.listClients(version, "")
		expect.RequireEqual(t, "clients", len(got), 1)
		expect.Equal(t, fmt.Sprint("topics in version ", version), got[0].Topics, []clients.Topic{
			{Name: "orders", Bytes: clients.Bytes{Produced: int64(len(large) + len(small)), Fetched: int64(len(large))}},
			{Name: "notes", Bytes: clients.Bytes{Produced: int64(len(small))}}})
		expect.Equal(t, "the failure after an error that is no denial", got[0].LastFailure, nil)
	}
}

func TestDescribeCluster_shows_clients_as_far_as_the_caller_may_describe(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "orders", "secret")
	batch := values([]byte("a"))
	for _, topic := range []string{"orders", "secret"} {
		ask[*kmsg.ProduceResponse](b, 9, produceOf(topic, batch))
	}
	acls := allow("describe topic orders")
	b.h.Authorizer = acls

	resp := ask[*kmsg.DescribeClusterResponse](b, 2, clients.Query{}.Request())
	expect.ErrorCode(t, "without Describe on the cluster", resp.ErrorCode, kerr.ClusterAuthorizationFailed)
	expect.Equal(t, "tagged fields of the rejection", resp.UnknownTags.Len(), 0)

	acls.set("describe topic orders", "describe cluster")
	for topic, want := range map[string]string{"orders": "topic orders", "secret": "a hidden topic"} {
		ask[*kmsg.ProduceResponse](b, 9, produceOf(topic, batch))
		got := b.listClients(2, "")[0]
		expect.Equal(t, "the denial", got.LastFailure.String(), "denied WRITE on "+want)
		expect.Equal(t, "the denied request", got.LastFailure.Request, "Produce")
		expect.Equal(t, "the total", got.Produced, int64(len(batch)))
		expect.Equal(t, "clients of the hidden topic", len(b.listClients(2, "secret")), 0)
	}
}

func TestDescribeCluster_rejects_an_invalid_query_for_clients(t *testing.T) {
	t.Parallel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(owntags.Clients, []byte("orders"))
	resp := ask[*kmsg.DescribeClusterResponse](startAdmin(t), 2, req)
	expect.ErrorCode(t, "a query that isn't JSON", resp.ErrorCode, kerr.InvalidRequest)
}
