package broker

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listedCount is how many things of each kind the broker of the listing tests has.
const listedCount = 100

// startWithMuchToList returns a broker with listedCount topics, groups, transactional IDs, ACLs, quotas and users.
// The topic "wide" has that many partitions, and the groups "reader" and "sharer" have an offset in each.
func startWithMuchToList(t *testing.T) *Broker {
	b, _ := started(t, map[string]string{
		"kafka:authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"kafka:super.users":           "User:ANONYMOUS"})
	cl := testkit.ClientOf(t, b.Addrs()[0])
	admin, ctx := kadm.NewClient(cl), t.Context()
	testkit.CreateTopic(t, cl, "wide", listedCount, 1)

	var names []string
	var offsets kadm.Offsets
	var users []kadm.UpsertSCRAM
	var quotas []kadm.AlterClientQuotaEntry
	shared := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "wide"}
	for i := range int32(listedCount) {
		name := fmt.Sprint("a-rather-long-name-", i)
		names = append(names, name)
		offsets.AddOffset("wide", i, 0, -1)
		shared.Partitions = append(shared.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: i})
		users = append(users, kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096,
			Salt: make([]byte, 16), SaltedPassword: make([]byte, 32)})
		quotas = append(quotas, kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &name}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}})

		testkit.Check(t, admin.CommitAllOffsets(ctx, name, kadm.Offsets{"wide": {0: {Topic: "wide"}}}))
		init := &kmsg.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMillis: 1000, ProducerID: -1,
			ProducerEpoch: -1}
		testkit.Check(t, kerr.ErrorForCode(testkit.Must(init.RequestWith(ctx, cl)).ErrorCode))
	}
	testkit.Check(t, testkit.Must(admin.CreateTopics(ctx, 1, 1, nil, names...)).Error())
	testkit.Check(t, admin.CommitAllOffsets(ctx, "reader", offsets))
	testkit.Check(t, testkit.Must(admin.AlterUserSCRAMs(ctx, nil, users)).Error())
	testkit.Must(admin.AlterClientQuotas(ctx, quotas))
	testkit.Must(admin.CreateACLs(ctx,
		kadm.NewACLs().Topics(names...).Allow("User:a").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)))
	testkit.Must(cl.Request(ctx, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "sharer",
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{shared}}))
	return b
}

func TestListing_CONN_22_counts_what_a_response_lists(t *testing.T) {
	b := startWithMuchToList(t)
	// check sends a request, and reports whether its response lists at least listedCount things.
	check := func(req kmsg.Request, api handlers.API, mayList bool) bool {
		req.SetVersion(api.Max)
		counted := 0
		if mayList {
			counted = b.listing(req).Elements
		}
		resp, err := testkit.Exchange(testkit.Dial(t, b.Addrs()[0]), req)
		if err != nil { // an empty request is invalid in some APIs
			return false
		}
		bytes := len(resp.AppendTo(nil))
		isLong := bytes > 15*listedCount
		if isLong && counted < listedCount {
			t.Errorf("elements of %s with a response of %d bytes: got %d, want at least %d", api.Key.Name(), bytes, counted,
				listedCount)
		}
		return isLong
	}

	const anyValue = 1
	special := map[kmsg.Key][]kmsg.Request{
		kmsg.Metadata:    {&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("wide")}}}},
		kmsg.OffsetFetch: {&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "reader"}}}},
		kmsg.DescribeShareGroupOffsets: {&kmsg.DescribeShareGroupOffsetsRequest{
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "sharer"}}}},
		kmsg.DescribeACLs: {&kmsg.DescribeACLsRequest{ResourceType: anyValue, ResourcePatternType: anyValue,
			Operation: anyValue, PermissionType: anyValue}},
		kmsg.DeleteACLs: {&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: anyValue,
			ResourcePatternType: anyValue, Operation: anyValue, PermissionType: anyValue}}}},
	}
	var long []string
	wireAPIs := handlers.WireAPIs()
	for i, api := range handlers.APIs() {
		for _, req := range append(special[api.Key], api.Key.Request()) {
			if api.Key != kmsg.Produce && check(req, api, wireAPIs[i].MayList) { // with acks=0, Produce has no response
				long = append(long, api.Key.Name())
			}
		}
	}
	expect.Equal(t, "requests with long responses", long, []string{"Metadata", "Metadata", "OffsetFetch", "ListGroups",
		"DescribeACLs", "DeleteACLs", "DescribeLogDirs", "ElectLeaders", "DescribeClientQuotas",
		"DescribeUserSCRAMCredentials", "ListTransactions", "ListConfigResources", "DescribeTopicPartitions",
		"DescribeShareGroupOffsets"})

	narrow := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("a-rather-long-name-0")}}}
	expect.Equal(t, "elements of Metadata for a topic with one partition", b.listing(narrow).Elements, 1)
}
