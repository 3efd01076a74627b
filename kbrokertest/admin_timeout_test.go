package kbrokertest_test

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestKafkaVersion_META_38_a_timeout_of_0_changes_topics_only_with_ZooKeeper(t *testing.T) {
	timedOut := kerr.RequestTimedOut.Code
	create := func(name string, validateOnly bool) kmsg.Request {
		return &kmsg.CreateTopicsRequest{Version: 7, ValidateOnly: validateOnly,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}}
	}
	grow := func(count int32, validateOnly bool) kmsg.Request {
		return &kmsg.CreatePartitionsRequest{ValidateOnly: validateOnly,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "grown", Count: count}}}
	}
	steps := []struct {
		request       kmsg.Request
		withZooKeeper int16
	}{
		{create("created", false), timedOut},
		{create("validated", true), 0},
		{create("grown", false), kerr.TopicAlreadyExists.Code},
		{grow(2, false), timedOut},
		{grow(3, true), 0},
		{&kmsg.DeleteTopicsRequest{TopicNames: []string{"deleted"}}, timedOut},
		{&kmsg.DeleteTopicsRequest{TopicNames: []string{"missing"}}, kerr.UnknownTopicOrPartition.Code},
		{&kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "grown", Partitions: []int32{0}}}},
			kerr.ElectionNotNeeded.Code},
	}

	for release, hasZooKeeper := range map[string]bool{"2.8": true, "3.2": true, "3.3": false} {
		b := kbrokertest.Start(t, kbrokertest.KafkaVersion(release), kbrokertest.Topic("grown", 1),
			kbrokertest.Topic("deleted", 1))
		conn := testkit.Dial(t, b.Addr())
		for _, step := range steps {
			want := timedOut
			if hasZooKeeper {
				want = step.withZooKeeper
			}
			codes := codesIn(reflect.ValueOf(testkit.Must(testkit.Exchange(conn, step.request))), nil)
			expect.Equal(t, release+": error code of "+kmsg.NameForKey(step.request.Key()), codes[len(codes)-1], want)
		}

		want := map[string]int{"grown": 1, "deleted": 1}
		if hasZooKeeper {
			want = map[string]int{"grown": 2, "created": 1}
		}
		got := map[string]int{}
		for name, topic := range testkit.Must(kadm.NewClient(testkit.ClientOf(t, b.Addr())).ListTopics(t.Context())) {
			got[name] = len(topic.Partitions)
		}
		expect.Equal(t, release+": partitions of each topic", got, want)
	}
}
