package migration

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// schemaID is the ID of the one schema that isn't deleted, which is schema.
const (
	schemaID = 42
	schema   = `"long"`
)

// usedKafka is a Kafka with a history, and the applications that have run on it.
type usedKafka struct {
	*kafka
	apps *applications
	// atStop is what it contained when it was stopped.
	atStop contents
}

// buildUsedKafka returns a stopped Kafka. The seed determines the order and the sizes of the events in its history.
func buildUsedKafka(t *testing.T) *usedKafka {
	classes, libraries := t.TempDir(), proc.Classpath(t, kafkaSh)
	proc.Run(t, "javac", "-proc:none", "-cp", libraries, "-d", classes, "../java/WordCount.java")
	u := &usedKafka{kafka: newKafka(t, nil), apps: &applications{t: t, rand: rand.New(rand.NewPCG(testkit.Seed(t), 0)),
		classpath: classes + string(os.PathListSeparator) + libraries, stateDir: t.TempDir(), words: map[string]int64{},
		values: map[string][]string{}}}
	u.start()
	u.create(orders, 3, "retention.ms=2592000000", "max.message.bytes=2000000")
	u.create(payments, 2, "message.timestamp.type=LogAppendTime", "compression.type=lz4")
	u.create("lines", 2)
	u.create("counts", 2)
	u.apps.transact(u.cluster, orders, payments)
	u.apps.countWords(u.cluster)

	events := []func(){u.restartNode, u.fenceProducers, u.expireRecords, u.compactTopic, u.recreateTopic, u.growTopic,
		u.changeGroups, u.changeACLsAndQuotas, u.registerSchemas}
	u.apps.rand.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	for _, event := range events {
		event()
		u.apps.transact(u.cluster, orders, payments)
	}

	u.atStop = u.contents()
	u.apps.abandon(u.cluster, orders)
	u.stop()
	return u
}

func (u *usedKafka) create(topic string, partitions int32, settings ...string) {
	u.t.Helper()
	testkit.CreateTopic(u.t, u.client(), topic, partitions, -1, settings...)
}

// produce writes one batch of n records to a partition. The keys repeat, and the values are incompressible.
func (a *applications) produce(c cluster, topic string, partition int32, n, valueBytes int) {
	a.t.Helper()
	var records []*kgo.Record
	for range n {
		value := make([]byte, valueBytes)
		for i := range value {
			value[i] = byte(a.rand.Uint32())
		}
		key := fmt.Append(nil, "key", a.rand.IntN(30))
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: key, Value: value})
	}
	c.write(records...)
}

// write produces records to the partitions that they name.
func (c cluster) write(records ...*kgo.Record) {
	c.t.Helper()
	cl := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	testkit.Produce(c.t, cl, records...)
}

// commit sets a group's offset in partition 0 of a topic.
func (c cluster) commit(group, topic string, offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1, Metadata: "by " + group})
	testkit.Eventually(c.t, patience, func() error { return c.CommitAllOffsets(c.t.Context(), group, offsets) })
}

// restartNode moves leaders and coordinators away from a node, and back.
func (u *usedKafka) restartNode() {
	u.restart(1+u.apps.rand.IntN(kafkaNodes), func() { u.apps.transact(u.cluster, orders, payments) })
	testkit.Must(u.ElectLeaders(u.t.Context(), kadm.ElectPreferredReplica, nil))
}

func (u *usedKafka) fenceProducers() {
	u.apps.abandon(u.cluster, orders)
	u.apps.abandon(u.cluster, payments)
}

// expireRecords lets retention delete a segment of one partition, and deletes a part of a batch in another.
func (u *usedKafka) expireRecords() {
	u.create("clicks", 2, "segment.bytes=1048576", "retention.bytes=600000")
	u.apps.produce(u.cluster, "clicks", 0, 1, 600_000)
	u.commit("overtaken", "clicks", 0)
	u.apps.produce(u.cluster, "clicks", 0, 1, 700_000)
	u.apps.produce(u.cluster, "clicks", 1, 20, 10)
	var deleted kadm.Offsets
	deleted.AddOffset("clicks", 1, 1+u.apps.rand.Int64N(18), -1)
	testkit.Check(u.t, testkit.Must(u.DeleteRecords(u.t.Context(), deleted)).Error())
	testkit.Await(u.t, patience, "retention", func() bool {
		starts, _ := u.ListStartOffsets(u.t.Context(), "clicks")
		return starts["clicks"][0].Offset > 0
	})
}

// compactTopic leaves gaps and a tombstone.
func (u *usedKafka) compactTopic() {
	const overwritten = 200
	u.create("customers", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
	u.apps.produce(u.cluster, "customers", 0, overwritten, 10)
	u.write(&kgo.Record{Topic: "customers", Key: []byte("key0")})
	testkit.Await(u.t, patience, "compaction", func() bool {
		u.write(&kgo.Record{Topic: "customers", Key: []byte("rolls the segment"), Value: []byte("v")})
		records, err := u.committed("customers")
		return err == nil && len(records) < overwritten
	})
}

// recreateTopic leaves a topic that is shorter than its predecessor, and permanently deletes another one.
func (u *usedKafka) recreateTopic() {
	for _, topic := range []string{"again", "gone"} {
		u.create(topic, 2)
		u.apps.produce(u.cluster, topic, 0, 30, 10)
		u.commit("audit", topic, 25)
		testkit.Must(u.DeleteTopic(u.t.Context(), topic))
	}
	testkit.Eventually(u.t, patience, func() error {
		_, err := u.CreateTopic(u.t.Context(), 1, -1, nil, "again")
		return err
	})
	u.awaitInSync()
	u.apps.produce(u.cluster, "again", 0, 1+u.apps.rand.IntN(10), 10)
}

// growTopic leaves one of the new partitions empty.
func (u *usedKafka) growTopic() {
	u.create("grown", 1)
	u.apps.produce(u.cluster, "grown", 0, 10, 10)
	testkit.Check(u.t, testkit.Must(u.CreatePartitions(u.t.Context(), 2, "grown")).Error())
	testkit.Await(u.t, patience, "the new partitions", func() bool {
		ends, err := u.ListEndOffsets(u.t.Context(), "grown")
		return cmp.Or(err, ends.Error()) == nil && len(ends["grown"]) == 3
	})
	u.apps.produce(u.cluster, "grown", 2, 10, 10)
}

func (u *usedKafka) changeGroups() {
	for _, topic := range []string{orders, payments} {
		u.commit("audit", topic, 6)
		u.commit("rewound", topic, 6)
		u.commit("rewound", topic, u.apps.rand.Int64N(6))
		u.commit("deleted", topic, 3)
	}
	testkit.Must(u.DeleteGroup(u.t.Context(), "deleted"))
}

func (u *usedKafka) changeACLsAndQuotas() {
	ctx := u.t.Context()
	reads := func(user string) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Topics("ord").Groups("audit").
			ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead)
	}
	denied := kadm.NewACLs().Deny("User:bob").DenyHosts("10.0.0.1").TransactionalIDs(payments).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite)
	for _, acls := range []*kadm.ACLBuilder{reads("alice"), reads("former"), denied} {
		for _, created := range testkit.Must(u.CreateACLs(ctx, acls)) {
			testkit.Check(u.t, created.Err)
		}
	}
	testkit.Must(u.DeleteACLs(ctx, reads("former")))

	for _, change := range []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6},
		{Key: "consumer_byte_rate", Value: 2e6}, {Key: "producer_byte_rate", Remove: true}} {
		altered, err := u.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{change}}})
		testkit.Check(u.t, err)
		testkit.Check(u.t, altered[0].Err)
	}
}

// registerSchemas writes what Confluent's registry would: a version that is then deleted, and its successor.
func (u *usedKafka) registerSchemas() {
	u.create("_schemas", 1, "cleanup.policy=compact")
	version := func(version, id int, schema string, deleted bool) *kgo.Record {
		return &kgo.Record{Topic: "_schemas",
			Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"orders-value","version":%d,"magic":1}`, version),
			Value: fmt.Appendf(nil, `{"subject":"orders-value","version":%d,"id":%d,"schema":%q,"deleted":%t}`, version, id,
				schema, deleted)}
	}
	u.write(version(1, 7, `"int"`, false), version(1, 7, `"int"`, true), version(2, schemaID, schema, false))
}

// checkSchemas checks that a broker's registry serves what registerSchemas has left.
func checkSchemas(t *testing.T, b *proc.Broker) (err error) {
	for path, want := range map[string]string{
		"/subjects/orders-value/versions": "[2]", fmt.Sprint("/schemas/ids/", schemaID): fmt.Sprintf("%q", schema),
	} {
		if _, got := testkit.HTTP(t, "GET", "http://"+b.HTTP+"/registry"+path, ""); !strings.Contains(got, want) {
			err = errors.Join(err, fmt.Errorf("the registry's %s is %s, want %s", path, got, want))
		}
	}
	return err
}
