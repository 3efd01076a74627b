package kbrokertest_test

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestResults returns the values of kbroker_requests_total for an API, by result.
func requestResults(t *testing.T, b *kbrokertest.Broker, api string) map[string]int {
	t.Helper()
	line := regexp.MustCompile(`kbroker_requests_total{api="` + api + `",result="(\w+)"} (\d+)`)
	counts := map[string]int{}
	for _, match := range line.FindAllStringSubmatch(metrics(t, b), -1) {
		counts[match[1]] = testkit.Must(strconv.Atoi(match[2]))
	}
	return counts
}

// resultSeenByClient sends a request, and returns the name of the first error in its response.
func resultSeenByClient(t *testing.T, b *kbrokertest.Broker, req kmsg.Request) string {
	t.Helper()
	conn := testkit.Dial(t, b.Addr())
	defer conn.Close()
	testkit.Check(t, conn.SetDeadline(time.Now().Add(time.Minute)))

	resp, err := testkit.Exchange(conn, req)
	if err != nil {
		return kerr.NetworkException.Message
	}
	codes := codesIn(reflect.ValueOf(resp), nil)
	if at := slices.IndexFunc(codes, func(code int16) bool { return code != 0 }); at >= 0 {
		return kerr.TypedErrorForCode(codes[at]).Message
	}
	return "NONE"
}

// Each API gets a request for things that don't exist, which most of them reject.
func TestMetrics_count_the_result_that_the_client_gets_for_every_API(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"),
		kbrokertest.Set("auto.create.topics.enable", "false"))
	rejected := 0
	for _, api := range handlers.WireAPIs() {
		req := kmsg.RequestForKey(api.Key)
		widen(reflect.ValueOf(req).Elem(), 0, 1, 0)
		req.SetVersion(api.MaxVersion)
		switch req := req.(type) {
		case *kmsg.ProduceRequest:
			req.Acks = 1
		case *kmsg.UnregisterBrokerRequest:
			req.BrokerID = 99
		}

		name := kmsg.NameForKey(api.Key)
		want := requestResults(t, b, name)
		result := resultSeenByClient(t, b, req)
		want[result]++
		if got := requestResults(t, b, name); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: results in the metrics = %v, want %v", name, got, want)
		}
		if result != "NONE" {
			rejected++
		}
	}
	if all := len(handlers.WireAPIs()); rejected < all*3/4 {
		t.Errorf("%d of %d requests were rejected, want at least three quarters", rejected, all)
	}
}

func TestMetrics_count_the_errors_of_real_clients(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"), kbrokertest.Topic("t", 1),
		kbrokertest.Set("message.max.bytes", "1000"))
	secured := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"),
		kbrokertest.SecurityProtocol("SASL_PLAINTEXT"))
	cl := testkit.ClientOf(t, b.Addr(), kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))

	for _, req := range []kmsg.Request{
		&kmsg.JoinGroupRequest{Group: "g", SessionTimeoutMillis: -1, ProtocolType: "consumer"},
		&kmsg.HeartbeatRequest{Group: "g", MemberID: "stranger"},
		&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}},
	} {
		_, err := cl.Request(t.Context(), req)
		testkit.Check(t, err)
	}
	testkit.Produce(t, cl, &kgo.Record{Topic: "t", Value: []byte(strings.Repeat("x", 2000))})
	resultSeenByClient(t, secured, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "UNKNOWN"})

	for _, want := range []struct {
		broker *kbrokertest.Broker
		api    kmsg.Key
		result *kerr.Error
	}{
		{b, kmsg.JoinGroup, kerr.InvalidSessionTimeout},
		{b, kmsg.Heartbeat, kerr.UnknownMemberID},
		{b, kmsg.CreateTopics, kerr.TopicAlreadyExists},
		{b, kmsg.Produce, kerr.MessageTooLarge},
		{secured, kmsg.SASLHandshake, kerr.UnsupportedSaslMechanism},
	} {
		testkit.Eventually(t, 30*time.Second, func() error { // with acks=0, the client doesn't wait for the broker
			got := requestResults(t, want.broker, want.api.Name())
			if got[want.result.Message] != 1 || got["NONE"] != 0 {
				return fmt.Errorf("results of %s = %v, want one %s", want.api.Name(), got, want.result.Message)
			}
			return nil
		})
	}
}
