package kbrokertest_test

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// firstName is the topic, group and transactional ID in a request that widen has filled.
const firstName = "name-0000000"

// The coordinator types of FindCoordinator.
const (
	groupCoordinator int8 = iota
	transactionCoordinator
	shareCoordinator
)

func lookUpCoordinator(t *testing.T, cl *kgo.Client, kind int8) {
	req := &kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKeys: []string{"g:AAAAAAAAAAAAAAAAAAAAAQ:0"}}
	found := ask[*kmsg.FindCoordinatorResponse](t, cl, req)
	expect.ErrorCode(t, "FindCoordinator", found.Coordinators[0].ErrorCode, nil)
}

// explicitLookups lists the coordinators that the sender of an API has looked up, where kgo's routing doesn't do that.
var explicitLookups = map[kmsg.Key][]int8{
	kmsg.StreamsGroupDescribe:                  {groupCoordinator},
	kmsg.StreamsGroupHeartbeat:                 {groupCoordinator},
	kmsg.StreamsGroupTopologyDescriptionUpdate: {groupCoordinator},
	kmsg.TxnOffsetCommit:                       {transactionCoordinator, groupCoordinator},
	kmsg.InitializeShareGroupState:             {shareCoordinator},
	kmsg.ReadShareGroupState:                   {shareCoordinator},
	kmsg.WriteShareGroupState:                  {shareCoordinator},
	kmsg.DeleteShareGroupState:                 {shareCoordinator},
	kmsg.ReadShareGroupStateSummary:            {shareCoordinator},
}

// useCoordinators makes the broker create the internal topics of all coordinators.
func useCoordinators(t *testing.T, b *kbrokertest.Broker) {
	cl := bubbleClient(t, []string{b.Addr()}, b.Dial)
	defer cl.Close()
	for _, kind := range []int8{groupCoordinator, transactionCoordinator, shareCoordinator} {
		lookUpCoordinator(t, cl, kind)
	}
}

// brokersWithoutCoordinators are the ways to a broker that has no internal topics.
var brokersWithoutCoordinators = map[string]func(*testing.T, *kbrokertest.Broker){
	"a new broker":               func(*testing.T, *kbrokertest.Broker) {},
	"a new broker that is reset": func(t *testing.T, b *kbrokertest.Broker) { b.Reset(t) },
	"a used broker that is reset": func(t *testing.T, b *kbrokertest.Broker) {
		useCoordinators(t, b)
		b.Reset(t)
	},
}

// withClient starts a broker, prepares it, and calls use with a client that doesn't retry. The client looks up only the
// coordinator to which it sends a request.
func withClient(t *testing.T, prepare func(*testing.T, *kbrokertest.Broker), use func(*testing.T, *kgo.Client)) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic(firstName, 1))
		prepare(t, b)
		use(t, bubbleClient(t, []string{b.Addr()}, b.Dial, kgo.RequestRetries(0)))
	})
}

// plausibleRequest returns a request about firstName that passes the first checks of its handler.
func plausibleRequest(t *testing.T, cl *kgo.Client, key kmsg.Key) kmsg.Request {
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), firstName)
	testkit.Check(t, err)
	req := key.Request()
	widen(reflect.ValueOf(req).Elem(), 3, 1, 0)
	setFields(reflect.ValueOf(req).Elem(), map[string]any{
		"TopicID": [16]byte(topics[firstName].ID), "Acks": int16(-1), "Records": record(time.Now(), 1),
		"SessionTimeoutMillis": int32(10000), "RebalanceTimeoutMillis": int32(10000),
		"GroupID": new(firstName), "MemberID": new("AAAAAAAAAAAAAAAAAAAAAQ"),
		"ResourceType": kmsg.ACLResourceTypeTopic, "Operation": kmsg.ACLOperationRead,
		"PermissionType": kmsg.ACLPermissionTypeAllow,
	})

	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		req.MemberID, req.InstanceID = "", new(firstName)
	case *kmsg.OffsetCommitRequest:
		req.MemberID = ""
	case *kmsg.ConsumerGroupHeartbeatRequest:
		req.Topics = req.Topics[:0]
	case *kmsg.ShareFetchRequest:
		req.Topics[0].Partitions[0].AcknowledgementBatches, req.ForgottenTopicsData = nil, nil
		req.MaxRecords, req.MaxWaitMillis = 1, 1000
	}
	return req
}

// setFields sets each field below v that has the name and the type of one of the values.
func setFields(v reflect.Value, values map[string]any) {
	for field, f := range v.Fields() {
		switch value := values[field.Name]; {
		case reflect.TypeOf(value) == field.Type:
			f.Set(reflect.ValueOf(value))
		case f.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct:
			for i := range f.Len() {
				setFields(f.Index(i), values)
			}
		}
	}
}

func TestFirstRequest_of_every_API_gets_the_same_errors_as_on_a_used_broker(t *testing.T) {
	testkit.Slow(t)
	for _, api := range handlers.APIs() {
		if api.Unadvertised || int64(api.Key)%testkit.Stride() != 0 {
			continue
		}
		send := func(prepare func(*testing.T, *kbrokertest.Broker)) (codes []int16) {
			withClient(t, prepare, func(t *testing.T, cl *kgo.Client) {
				var target kmsg.Requestor = cl
				for _, kind := range explicitLookups[api.Key] {
					lookUpCoordinator(t, cl, kind)
					target = cl.SeedBrokers()[0]
				}
				resp, err := target.Request(t.Context(), plausibleRequest(t, cl, api.Key))
				expect.RequireNoError(t, api.Key.Name(), err)
				codes = codesIn(reflect.ValueOf(resp), nil)
			})
			return codes
		}
		want := send(useCoordinators)
		for name, prepare := range brokersWithoutCoordinators {
			expect.Equal(t, api.Key.Name()+" on "+name, send(prepare), want)
		}
	}
}

func TestFirstRequest_AddOffsetsToTxn_needs_no_earlier_use_of_a_group(t *testing.T) {
	for name, prepare := range brokersWithoutCoordinators {
		withClient(t, prepare, func(t *testing.T, cl *kgo.Client) {
			lookUpCoordinator(t, cl, transactionCoordinator)
			start := kmsg.NewPtrInitProducerIDRequest()
			start.TransactionalID, start.TransactionTimeoutMillis = new("txn"), 60000
			producer := ask[*kmsg.InitProducerIDResponse](t, cl, start)

			added := ask[*kmsg.AddOffsetsToTxnResponse](t, cl, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "txn",
				ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Group: "g"})
			expect.ErrorCode(t, "AddOffsetsToTxn on "+name, added.ErrorCode, nil)

			ended := ask[*kmsg.EndTxnResponse](t, cl, &kmsg.EndTxnRequest{TransactionalID: "txn",
				ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Commit: true})
			expect.ErrorCode(t, "EndTxn on "+name, ended.ErrorCode, nil)
		})
	}
}
