package rest_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// autoCreate asks for a topic as a producer does.
func autoCreate(t *testing.T, b *kbrokertest.Broker, topic string) {
	request := &kmsg.MetadataRequest{Version: 9, AllowAutoTopicCreation: true,
		Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	testkit.Must(testkit.Exchange(testkit.Dial(t, b.Addr()), request))
}

// layouts describes each topic by its name, partitions, replicas and own configs.
func layouts(t *testing.T, b *kbrokertest.Broker) string {
	var all []string
	for _, topic := range b.Topics(t) {
		all = append(all, fmt.Sprintf("%s %dx%d %v", topic.Name, len(topic.Partitions), len(topic.Partitions[0].Replicas),
			topic.Config))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func TestAutoCreation_gives_the_schemas_topic_the_layout_of_the_registry(t *testing.T) {
	threePartitions := kbrokertest.Set("num.partitions", "3")
	for name, c := range map[string]struct {
		option kbrokertest.Option
		want   string
	}{
		"the registry is on": {kbrokertest.Flag("registry", "on"), "_schemas 1x1 map[cleanup.policy:compact], t 3x1 map[]"},
		"it has another topic": {kbrokertest.Flag("registry-topic", "t"),
			"_schemas 3x1 map[], t 1x1 map[cleanup.policy:compact]"},
		"the registry is off":  {kbrokertest.Flag("registry", "off"), "_schemas 3x1 map[], t 3x1 map[]"},
		"auto-creation is off": {kbrokertest.Set("auto.create.topics.enable", "false"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := kbrokertest.Start(t, withHTTP(threePartitions, c.option)...)
			autoCreate(t, b, "_schemas")
			autoCreate(t, b, "t")
			expect.Equal(t, "topics", layouts(t, b), c.want)
		})
	}
	t.Run("in a cluster, also after a reset", func(t *testing.T) {
		t.Parallel()
		c := kbrokertest.StartCluster(t, 3, withHTTP(threePartitions, kbrokertest.Set("default.replication.factor", "1"))...)
		for range 2 {
			autoCreate(t, c.Broker(2), "_schemas")
			expect.Equal(t, "topics", layouts(t, c.Broker(2)), "_schemas 1x3 map[cleanup.policy:compact]")
			c.Reset(t)
		}
	})
}

// restoreOldSchema writes a schema with last month's timestamp, as a restore does.
func restoreOldSchema(t *testing.T, b *kbrokertest.Broker) {
	b.Produce(t, "_schemas", kbrokertest.NewRecord{Timestamp: time.Now().AddDate(0, -1, 0),
		Key:   []byte(`{"keytype":"SCHEMA","subject":"orders","version":1,"magic":1}`),
		Value: []byte(`{"subject":"orders","version":1,"id":1,"schema":"\"int\""}`)})
}

func awaitLayouts(t *testing.T, b *kbrokertest.Broker, want string) {
	t.Helper()
	testkit.Await(t, time.Minute, "the topics are "+want, func() bool { return layouts(t, b) == want })
}

func TestSchemasTopic_is_compacted_unless_it_has_its_own_policy(t *testing.T) {
	t.Parallel()
	expectKept := func(t *testing.T, b *kbrokertest.Broker) {
		b.Clock().Advance(t, time.Hour)
		send(t, "GET", urlOf(b)+"/schemas/ids/1", "").expect(t, 200, `{"schema":"\"int\""}`)
		awaitWarnings(t, b)
		awaitLayouts(t, b, "_schemas 1x1 map[cleanup.policy:compact]")
	}
	t.Run("a new topic", func(t *testing.T) {
		b := kbrokertest.Start(t, withHTTP()...)
		b.CreateTopics(t, kbrokertest.NewTopic{Name: "_schemas", Partitions: 1})
		restoreOldSchema(t, b)
		expectKept(t, b)
		send(t, "POST", urlOf(b)+"/subjects/a/versions", draft(v1)).expect(t, 200, `{"id":2}`)
	})
	t.Run("a topic from before the registry was on", func(t *testing.T) {
		dir := kbrokertest.Dir(t.TempDir())
		b := kbrokertest.Start(t, withHTTP(dir, kbrokertest.Flag("registry", "off"), kbrokertest.Topic("_schemas", 1),
			kbrokertest.Set("log.retention.ms", "-1"))...)
		restoreOldSchema(t, b)
		expect.Equal(t, "topics without a registry", layouts(t, b), "_schemas 1x1 map[]")
		testkit.Check(t, b.Stop())
		expectKept(t, kbrokertest.Start(t, withHTTP(dir, kbrokertest.Set("log.retention.check.interval.ms", "1"))...))
	})
	t.Run("a topic with its own policy", func(t *testing.T) {
		b := kbrokertest.Start(t, withHTTP()...)
		b.CreateTopics(t, kbrokertest.NewTopic{Name: "_schemas", Partitions: 1,
			Config: map[string]string{"cleanup.policy": "delete"}})
		awaitWarnings(t, b, policyWarning)
		expect.Equal(t, "topics", layouts(t, b), "_schemas 1x1 map[cleanup.policy:delete]")
		send(t, "POST", urlOf(b)+"/subjects/a/versions", draft(v1)).expect(t, 200, `{"id":1}`)
		expect.Equal(t, "topics after a write", layouts(t, b), "_schemas 1x1 map[cleanup.policy:compact]")
	})
}

// awaitWarnings waits until a broker is healthy, and its status has exactly these warnings about the schemas topic.
func awaitWarnings(t *testing.T, b *kbrokertest.Broker, want ...string) {
	t.Helper()
	testkit.Eventually(t, time.Minute, func() error {
		var status httpapi.ClusterStatus
		testkit.Check(t, json.Unmarshal([]byte(send(t, "GET", "http://"+b.HTTPAddr()+"/cluster", "").body), &status))
		got := slices.DeleteFunc(status.Warnings, func(w string) bool { return !strings.Contains(w, "_schemas") })
		if !status.Healthy || !slices.EqualFunc(got, want, strings.Contains) {
			return fmt.Errorf("got the problems %q and the warnings %q, want only %q", status.Problems, got, want)
		}
		return nil
	})
}

const (
	policyWarning = "so retention can delete schemas"
	strayWarning  = "has records outside partition 0"
)

func produceTo(t *testing.T, b *kbrokertest.Broker, partition int32) {
	b.Produce(t, "_schemas", kbrokertest.NewRecord{Key: []byte(`{"keytype":"NOOP"}`), Partition: &partition})
}

func TestStatus_and_log_warn_of_a_schemas_topic_that_loses_schemas(t *testing.T) {
	t.Parallel()
	log := new(testkit.Output)
	c := kbrokertest.StartCluster(t, 3, withHTTP(kbrokertest.Logger(slog.New(slog.NewTextHandler(log, nil))))...)
	admin := kadm.NewClient(testkit.ClientOf(t, c.Addr(1)))
	expectEverywhere := func(want ...string) {
		t.Helper()
		for id := 1; id <= 3; id++ {
			awaitWarnings(t, c.Broker(id), want...)
		}
	}
	awaitLogged := func(text string, times int) {
		t.Helper()
		testkit.Await(t, time.Minute, "the log says "+text,
			func() bool { return strings.Count(log.String(), text) >= times })
	}
	expectEverywhere()

	c.CreateTopics(t, kbrokertest.NewTopic{Name: "_schemas", Partitions: 3, Replicas: 3,
		Config: map[string]string{"cleanup.policy": "compact,delete"}})
	produceTo(t, c.Broker(1), 0)
	expectEverywhere(policyWarning)
	awaitLogged(policyWarning, 3)

	produceTo(t, c.Broker(1), 2)
	expectEverywhere(policyWarning, strayWarning)
	awaitLogged(strayWarning, 1)

	var end kadm.Offsets
	end.AddOffset("_schemas", 2, 1, -1)
	testkit.Check(t, testkit.Must(admin.DeleteRecords(t.Context(), end)).Error())
	expectEverywhere(policyWarning)

	send(t, "POST", urlOf(c.Broker(1))+"/subjects/a/versions", draft(v1)).expect(t, 200, `{"id":1}`) // sets the policy
	expectEverywhere()
	expect.Equal(t, "warnings about the policy in three logs", strings.Count(log.String(), policyWarning), 3)
}

func TestStatus_has_no_warning_about_the_schemas_topic_if_the_registry_is_off(t *testing.T) {
	t.Parallel()
	log := new(testkit.Output)
	b := kbrokertest.Start(t, withHTTP(kbrokertest.Flag("registry", "off"), kbrokertest.Topic("_schemas", 2),
		kbrokertest.Logger(slog.New(slog.NewTextHandler(log, nil))))...)
	produceTo(t, b, 1)
	awaitWarnings(t, b)
	testkit.Check(t, b.Stop())
	expect.Equal(t, "logged warnings", strings.Count(log.String(), "can lose schemas"), 0)
}
