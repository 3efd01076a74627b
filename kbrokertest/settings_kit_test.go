package kbrokertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// checkMillis is how often the brokers in these tests apply retention and expiration, and write checkpoints.
	checkMillis = "2"
	// patience bounds every wait for something that the broker does by itself.
	patience = 20 * time.Second
	// canary is a topic in which every record expires immediately. The deletion of a record shows that retention has run.
	canary = "canary"
)

// settingsBroker is a broker for tests of settings, with its data on disk.
type settingsBroker struct {
	b      *kbrokertest.Broker
	cl     *kgo.Client
	dir    string
	topics int
	clock  time.Time // the last time that tick returned
}

func newSettingsBroker(t *testing.T, opts ...kbrokertest.Option) *settingsBroker {
	t.Helper()
	k := &settingsBroker{dir: t.TempDir(), clock: time.Now().AddDate(-2, 0, 0)}
	opts = append([]kbrokertest.Option{kbrokertest.Dir(k.dir),
		kbrokertest.Set("log.retention.check.interval.ms", checkMillis)}, opts...)
	k.b = kbrokertest.Start(t, opts...)
	k.connect(t)
	return k
}

// namedTopicVersions returns the API versions that identify topics by name in Produce and Fetch, and that fetch the
// offsets of only one group at a time.
func namedTopicVersions() *kversion.Versions {
	versions := kversion.V3_0_0()
	versions.SetMaxKeyVersion(9, 7)
	return versions
}

func (k *settingsBroker) connect(t *testing.T) {
	t.Helper()
	k.cl = client(t, k.b, kgo.MaxVersions(namedTopicVersions()))
}

// restart starts the broker again on its data, with other options.
func (k *settingsBroker) restart(t *testing.T, opts ...kbrokertest.Option) {
	t.Helper()
	k.cl.Close()
	testkit.Check(t, k.b.Stop())
	k.b = kbrokertest.Start(t, append(opts, kbrokertest.Dir(k.dir))...)
	k.connect(t)
}

func ask[R kmsg.Response](t *testing.T, cl *kgo.Client, req kmsg.Request) R {
	t.Helper()
	resp, err := cl.Broker(1).Request(t.Context(), req)
	if err != nil {
		t.Fatalf("sending %T: %v", req, err)
	}
	return resp.(R)
}

// topic creates a topic with one partition and the given settings, and returns its name.
func (k *settingsBroker) topic(t *testing.T, settings map[string]string) string {
	t.Helper()
	k.topics++
	return k.named(t, fmt.Sprint("t", k.topics), settings)
}

func (k *settingsBroker) named(t *testing.T, name string, settings map[string]string) string {
	t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
	for key, value := range settings {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), 5000
	if row := ask[*kmsg.CreateTopicsResponse](t, k.cl, req).Topics[0]; row.ErrorCode != 0 {
		t.Fatalf("creating %s %v: %v", name, settings, kerr.ErrorForCode(row.ErrorCode))
	}
	return name
}

// send appends a batch with acks=all and returns the response.
func (k *settingsBroker) send(t *testing.T, topic string, b []byte) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	return ask[*kmsg.ProduceResponse](t, k.cl, testkit.ProduceRequest(topic, 0, -1, b)).Topics[0].Partitions[0]
}

// mustSend is send for batches that must be accepted.
func (k *settingsBroker) mustSend(t *testing.T, topic string, b []byte) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	resp := k.send(t, topic, b)
	if resp.ErrorCode != 0 {
		t.Fatalf("produce to %s: %v", topic, kerr.ErrorForCode(resp.ErrorCode))
	}
	return resp
}

// record returns a batch with one record that has a key.
func record(at time.Time, size int) []byte {
	return batch.NewBuilder().Append(at.UnixMilli(), []byte("k"), make([]byte, size)).Build()
}

// old returns a time that is older than any retention that these tests set, but not older than the default.
func old() time.Time { return time.Now().Add(-48 * time.Hour) }

// tick returns timestamps for batches, each later than the last one by d.
func (k *settingsBroker) tick(d time.Duration) time.Time {
	k.clock = k.clock.Add(d)
	return k.clock
}

// lastBatch fetches a topic's last batch. That batch must have only one record.
func (k *settingsBroker) lastBatch(t *testing.T, topic string) (batch.Header, []byte) {
	t.Helper()
	req := testkit.FetchRequest(topic, k.offset(t, topic, -1)-1)
	row := ask[*kmsg.FetchResponse](t, k.cl, req).Topics[0].Partitions[0]
	h, err := batch.ParseHeader(row.RecordBatches)
	if err != nil || row.ErrorCode != 0 {
		t.Fatalf("fetch of %s: %v, %v", topic, kerr.ErrorForCode(row.ErrorCode), err)
	}
	return h, row.RecordBatches
}

// offset returns the start (which is -2) or the end (-1) of a topic's log.
func (k *settingsBroker) offset(t *testing.T, topic string, which int64) int64 {
	t.Helper()
	row := ask[*kmsg.ListOffsetsResponse](t, k.cl, testkit.ListOffsetsRequest(topic, 0, which)).Topics[0].Partitions[0]
	if row.ErrorCode != 0 {
		t.Fatalf("ListOffsets of %s: %v", topic, kerr.ErrorForCode(row.ErrorCode))
	}
	return row.Offset
}

func (k *settingsBroker) empty(t *testing.T, topic string) bool {
	t.Helper()
	return k.offset(t, topic, -2) == k.offset(t, topic, -1)
}

// until waits until the condition is true, or the test's timeout expires.
func until(t *testing.T, what string, so func() bool) {
	t.Helper()
	testkit.Await(t, patience, what, so)
}

// pass returns when retention has checked every log at least once since pass was called. Retention checks the logs
// sequentially. The first deletion in the canary topic may belong to a round that was already running. The second
// belongs to a round that started later, and that round is complete by the third.
func (k *settingsBroker) pass(t *testing.T) {
	t.Helper()
	for range 3 {
		k.mustSend(t, canary, record(old(), 1))
		until(t, "an old record is deleted", func() bool { return k.empty(t, canary) })
	}
}

// addCanary creates the topic that pass needs. It sets all necessary settings itself, so that other defaults don't
// matter.
func (k *settingsBroker) addCanary(t *testing.T) {
	t.Helper()
	k.named(t, canary, map[string]string{
		"retention.ms": "1", "cleanup.policy": "delete", "message.timestamp.type": "CreateTime",
		"message.timestamp.before.max.ms": "9223372036854775807",
		"max.message.bytes":               "1000000", "flush.messages": "1",
	})
}

// files lists a topic's files with a suffix, in order.
func (k *settingsBroker) files(t *testing.T, topic, suffix string) []string {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(k.dir, topic+"-0"))
	testkit.Check(t, err)
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names
}

// segments returns how many segments a topic has ever had.
func (k *settingsBroker) segments(t *testing.T, topic string) int {
	t.Helper()
	return len(k.files(t, topic, ".log"))
}

var (
	clusterDefault = metadata.ConfigResource{Type: metadata.ResourceBroker}
	thisBroker     = metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"}
)

func ofTopic(name string) metadata.ConfigResource {
	return metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}
}

// alter changes a setting, or removes it if value is nil, and returns the error.
func (k *settingsBroker) alter(t *testing.T, r metadata.ConfigResource, key string, value *string) error {
	t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value}
	if value == nil {
		c.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceType(r.Type), ResourceName: r.Name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{c},
	}}
	row := ask[*kmsg.IncrementalAlterConfigsResponse](t, k.cl, req).Resources[0]
	return kerr.ErrorForCode(row.ErrorCode)
}

func (k *settingsBroker) set(t *testing.T, r metadata.ConfigResource, key, value string) {
	t.Helper()
	if err := k.alter(t, r, key, &value); err != nil {
		t.Fatalf("setting %s=%s of %+v: %v", key, value, r, err)
	}
}

func (k *settingsBroker) unset(t *testing.T, r metadata.ConfigResource, key string) {
	t.Helper()
	if err := k.alter(t, r, key, nil); err != nil {
		t.Fatalf("%s of %+v is not removed: %v", key, r, err)
	}
}

// shown returns a setting as DescribeConfigs shows it. A null value is returned as "null".
func (k *settingsBroker) shown(t *testing.T, r metadata.ConfigResource, key string) (value string,
	source config.Source) {
	t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceType(r.Type),
		ResourceName: r.Name, ConfigNames: []string{key}}}
	row := ask[*kmsg.DescribeConfigsResponse](t, k.cl, req).Resources[0]
	if row.ErrorCode != 0 || len(row.Configs) != 1 {
		t.Fatalf("describing %s of %+v: got error %v and %d configs, want none and 1",
			key, r, kerr.ErrorForCode(row.ErrorCode), len(row.Configs))
	}
	c := row.Configs[0]
	if c.Value == nil {
		return "null", config.Source(c.Source)
	}
	return *c.Value, config.Source(c.Source)
}

// shows checks a config's value, and the source that DescribeConfigs reports for it.
func (k *settingsBroker) shows(t *testing.T, r metadata.ConfigResource, key, want string, from config.Source) {
	t.Helper()
	if value, source := k.shown(t, r, key); value != want || source != from {
		t.Errorf("%s of %+v is %q from source %d, want %q from %d", key, r, value, source, want, from)
	}
}

// hasInternal checks the partition count, replication factor and configs of a coordinator's topic.
func (k *settingsBroker) hasInternal(t *testing.T, name string, partitions int, settings map[string]string) {
	t.Helper()
	topic := k.metadata(t, name)
	if len(topic.Partitions) != partitions || len(topic.Partitions[0].Replicas) != 1 || !topic.IsInternal {
		t.Fatalf("%s is %+v, want %d partitions", name, topic, partitions)
	}
	for key, want := range settings {
		k.shows(t, ofTopic(name), key, want, config.SourceDynamicTopic)
	}
}
