package java

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// diskLimit is how long one wait in the tests of disk formats may take.
const diskLimit = 2 * time.Minute

func needKafka(t *testing.T) {
	t.Helper()
	testkit.NeedPrograms(t, "java", "mvn")
}

// kafkaNode is a real Kafka of one node.
type kafkaNode struct {
	dir, addr, port string
	up              bool
}

// newKafka prepares a Kafka node without starting it. properties are added to its server.properties.
func newKafka(t *testing.T, properties ...string) *kafkaNode {
	t.Helper()
	needKafka(t)
	k := &kafkaNode{dir: t.TempDir(), port: strconv.Itoa(freePort(t))}
	k.addr = "127.0.0.1:" + k.port
	if err := os.WriteFile(k.dir+"/extra.properties", []byte(strings.Join(properties, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if k.up {
			k.stop(t, true)
		}
		if t.Failed() {
			if b, err := os.ReadFile(k.dir + "/node1.log"); err == nil {
				t.Logf("Kafka's last lines:\n%s", b[max(0, len(b)-4000):])
			}
		}
	})
	return k
}

func (k *kafkaNode) data() string { return k.dir + "/data1" }

func (k *kafkaNode) start(t *testing.T) {
	t.Helper()
	k.up = true
	cmd := exec.CommandContext(t.Context(), "../kafka.sh", "start", k.dir, "1", k.port)
	cmd.Env = append(os.Environ(), "KAFKA_ORACLE_HEAP=-Xmx400m")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("Kafka doesn't start: %v\n%s", err, out)
	}
}

func (k *kafkaNode) stop(t *testing.T, kill bool) {
	t.Helper()
	k.up = false
	args := []string{"stop", k.dir}
	if kill {
		args = append(args, "KILL")
	}
	if out, err := exec.CommandContext(context.WithoutCancel(t.Context()), "../kafka.sh",
		args...).CombinedOutput(); err != nil {
		t.Fatalf("Kafka doesn't stop: %v\n%s", err, out)
	}
}

// diskContext returns the context for all clients in a test of disk formats.
func diskContext(t *testing.T) context.Context { return testkit.Within(t, diskLimit) }

func diskClient(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner())},
		opts...)...)
}

func diskTopic(t *testing.T, addr, name string, partitions int32, configs map[string]string) {
	t.Helper()
	pointers := map[string]*string{}
	for k, v := range configs {
		pointers[k] = &v
	}
	if _, err := kadm.NewClient(diskClient(t, addr)).CreateTopic(diskContext(t), partitions, 1, pointers,
		name); err != nil {
		t.Fatalf("creating %s: %v", name, err)
	}
}

var diskCodecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// produceCodecs writes records with every codec to every partition, over 1 MB each.
func produceCodecs(t *testing.T, addr, topic string, partitions int32, seed uint64) {
	t.Helper()
	ctx := diskContext(t)
	random := rand.New(rand.NewPCG(seed, 1))
	for name, codec := range diskCodecs {
		cl := diskClient(t, addr, kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(60_000))
		var records []*kgo.Record
		for p := range partitions {
			for i := range 150 {
				value := make([]byte, 1000+random.IntN(1000))
				for i := range value {
					value[i] = byte(random.UintN(64))
				}
				records = append(records, &kgo.Record{
					Topic: topic, Partition: p, Key: fmt.Appendf(nil, "%s-%d", name, i%40), Value: value,
					Headers: []kgo.RecordHeader{{Key: "codec", Value: []byte(name)}},
				})
			}
		}
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatalf("producing with %s: %v", name, err)
		}
		cl.Close()
	}
}

func produceKeys(t *testing.T, addr, topic string, partition int32, from, to int, value func(i int) []byte) {
	t.Helper()
	cl := diskClient(t, addr, kgo.ProducerBatchMaxBytes(20_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	var records []*kgo.Record
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Appendf(nil, "key-%d", i%50),
			Value: value(i)})
	}
	if err := cl.ProduceSync(diskContext(t), records...).FirstErr(); err != nil {
		t.Fatalf("producing to %s: %v", topic, err)
	}
	cl.Close()
}

// readTopic returns a topic's records, one line each, sorted by partition and offset.
func readTopic(t *testing.T, addr, topic string, isolation kgo.IsolationLevel) []string {
	t.Helper()
	ctx := diskContext(t)
	admin := kadm.NewClient(diskClient(t, addr))
	starts, err := admin.ListStartOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	list := admin.ListEndOffsets
	if isolation == kgo.ReadCommitted() {
		list = admin.ListCommittedOffsets
	}
	ends, err := list(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	if err := ends.Error(); err != nil {
		t.Fatal(err)
	}
	at := map[int32]kgo.Offset{}
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		start, _ := starts.Lookup(topic, o.Partition)
		if o.Offset > start.Offset {
			at[o.Partition], left[o.Partition] = kgo.NewOffset().At(start.Offset), o.Offset
		}
	})
	var lines []string
	if len(at) > 0 {
		cl := diskClient(t, addr, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: at}),
			kgo.FetchIsolationLevel(isolation), kgo.KeepControlRecords())
		records, troubles := testkit.ReadUpTo(t, diskLimit, cl, left)
		if troubles != nil {
			t.Fatalf("reading %s of %s: %v", topic, addr, troubles)
		}
		for _, r := range records {
			if h := sha256.Sum256(r.Value); !r.Attrs.IsControl() {
				lines = append(lines, fmt.Sprintf("%d/%06d t=%d key=%s value=%x/%d headers=%v producer=%d/%d", r.Partition,
					r.Offset, r.Timestamp.UnixMilli(), r.Key, h[:6], len(r.Value), r.Headers, r.ProducerID, r.ProducerEpoch))
			}
		}
		cl.Close()
	}
	slices.Sort(lines)
	return lines
}

// awaitCompacted waits until the closed segments of the topic "compacted" have one record for each key. After that,
// cleaning doesn't change what consumers read.
func awaitCompacted(t *testing.T, addr, dataDir string) {
	t.Helper()
	testkit.Await(t, diskLimit, "compaction", func() bool {
		segments, err := filepath.Glob(dataDir + "/compacted-0/*.log")
		if err != nil || len(segments) < 2 {
			return false
		}
		active := strings.TrimSuffix(filepath.Base(slices.Max(segments)), ".log")
		seen := map[string]bool{}
		for _, line := range readTopic(t, addr, "compacted", kgo.ReadUncommitted()) {
			var partition, offset, base int64
			var millis, key string
			if _, err := fmt.Sscanf(line, "%d/%d %s %s", &partition, &offset, &millis, &key); err != nil {
				t.Fatalf("parsing the record %q: %v", line, err)
			}
			if _, err := fmt.Sscanf(active, "%d", &base); err != nil {
				t.Fatal(err)
			}
			if partition != 0 || offset >= base {
				continue
			}
			if seen[key] {
				return false
			}
			seen[key] = true
		}
		return len(seen) > 0
	})
}

// sameLines fails the test if two lists of records differ, and shows where.
func sameLines(t *testing.T, what string, got, want []string) {
	t.Helper()
	if slices.Equal(got, want) {
		return
	}
	for i := range max(len(got), len(want)) {
		g, w := "nothing", "nothing"
		if i < len(got) {
			g = got[i]
		}
		if i < len(want) {
			w = want[i]
		}
		if g != w {
			t.Errorf("%s: %d records, want %d; the first that differs is\n%s\nwant\n%s", what, len(got), len(want), g, w)
			return
		}
	}
}

// treeOf describes every file below a directory, with a checksum of its bytes.
func treeOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			files[path] = "folder"
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		info, err := d.Info()
		files[path] = fmt.Sprintf("%d bytes, %s, %x", info.Size(), info.ModTime(), sha256.Sum256(b))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func sameTree(t *testing.T, what string, got, want map[string]string) {
	t.Helper()
	for path, w := range want {
		if got[path] != w {
			t.Errorf("%s: %s is %q, was %q", what, path, got[path], w)
		}
	}
	for path := range got {
		if _, was := want[path]; !was {
			t.Errorf("%s: %s is new", what, path)
		}
	}
}
