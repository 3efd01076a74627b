package java

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// ourTopics are the topics of the workload, with their settings.
var ourTopics = map[string]map[string]string{
	"codecs":   {"segment.bytes": "1048576"},
	"retained": {"segment.bytes": "1048576", "retention.bytes": "500000", "file.delete.delay.ms": "0"},
	"trimmed":  {"segment.bytes": "1048576"},
	"compacted": {"cleanup.policy": "compact", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.01",
		"file.delete.delay.ms": "0"},
	"quiet": {},
}

// ourSettings make retention and compaction run often.
var ourSettings = []string{"--set", "log.retention.check.interval.ms=200", "--set", "log.cleaner.backoff.ms=100",
	"--set", "log.initial.task.delay.ms=100",
	"--set", "offsets.topic.num.partitions=3", "--set", "transaction.state.log.num.partitions=2"}

// fillOurs writes the workload to a broker that has the topics. It kills the broker in the middle, and at last stops it
// cleanly.
func fillOurs(t *testing.T, b *proc.Broker) {
	t.Helper()
	text := func(i int) []byte {
		if i%50 == 7 && i >= 1500 {
			return nil
		}
		return fmt.Appendf(nil, "value %d %s", i, strings.Repeat("x", 1500+i%200))
	}
	produceCodecs(t, b.Addr, "codecs", 2, 1)
	produceKeys(t, b.Addr, "compacted", 0, 0, 1000, text)
	consumeSome(t, b.Addr, "classic-group", false, 100)
	// The broker is killed while records are written.
	var writing sync.WaitGroup
	cl := diskClient(t, b.Addr)
	written := make(chan struct{})
	for i := range 200 {
		writing.Add(1)
		cl.Produce(t.Context(), &kgo.Record{Topic: "quiet", Value: text(i)}, func(*kgo.Record, error) {
			if i == 20 {
				close(written)
			}
			writing.Done()
		})
	}
	<-written
	b.Kill()
	b.Restart(t)
	writing.Wait()
	cl.Close()

	produceCodecs(t, b.Addr, "codecs", 2, 2)
	produceCodecs(t, b.Addr, "retained", 1, 3)
	produceCodecs(t, b.Addr, "retained", 1, 4)
	produceCodecs(t, b.Addr, "trimmed", 1, 5)
	produceKeys(t, b.Addr, "compacted", 0, 1000, 2000, text)
	consumeSome(t, b.Addr, "classic-group", false, 500)
	consumeSome(t, b.Addr, "another-group", false, 10)
	ctx := diskContext(t)
	admin := kadm.NewClient(diskClient(t, b.Addr))
	for i, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		writeTransaction(t, b.Addr, fmt.Sprint("transfer-", i), end)
	}
	var o kadm.Offsets
	o.AddOffset("trimmed", 0, 600, -1)
	if _, err := admin.DeleteRecords(ctx, o); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, diskLimit, "retention", func() bool {
		starts, err := admin.ListStartOffsets(ctx, "retained")
		start, _ := starts.Lookup("retained", 0)
		return err == nil && start.Offset > 0
	})
	awaitCompacted(t, b.Addr, b.Dir)
}

// writeTransaction writes into two partitions in one transaction.
func writeTransaction(t *testing.T, addr, id string, end kgo.TransactionEndTry) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.TransactionalID(id),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx := diskContext(t)
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for partition := range int32(2) {
		if err := cl.ProduceSync(ctx,
			&kgo.Record{Topic: "quiet", Partition: partition, Value: []byte(id)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := cl.EndTransaction(ctx, end); err != nil {
		t.Fatal(err)
	}
}

// dumpLog runs kafka-dump-log on files, in one JVM. It returns the output, and the problems that the output reports.
func dumpLog(t *testing.T, files []string, args ...string) (out string, problems []string) {
	t.Helper()
	if len(files) == 0 {
		t.Fatalf("kafka-dump-log %v: no files", args)
	}
	var b bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "../kafka.sh",
		append([]string{"tool", "kafka-dump-log", "--files", strings.Join(files, ",")}, args...)...)
	cmd.Stdout, cmd.Stderr = &b, &b
	if err := cmd.Run(); err != nil {
		problems = append(problems, err.Error())
	}
	out = b.String()
	for _, f := range files {
		if !strings.Contains(out, "Dumping "+f) {
			problems = append(problems, "it didn't look at "+f)
		}
	}
	at := ""
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(line, "Non-consecutive offsets in"):
			at = line
		case badDump.MatchString(line):
			problems = append(problems, line)
		case followed.MatchString(line):
			// The tool reports this for every segment that doesn't begin at offset 0, and compacted segments have gaps.
			if !strings.HasPrefix(line, "-1 is followed by") && !strings.Contains(at, "/compacted-") &&
				!strings.Contains(at, "/__consumer_offsets-") {
				problems = append(problems, at+": "+line)
			}
		}
	}
	return out, problems
}

var (
	badDump = regexp.MustCompile(
		`isvalid: false|(?i)mismatch|^Found |out of order|Exception|^\s*at [a-z]|corrupt|not.*decode|[Ii]nvalid`)
	followed = regexp.MustCompile(`^-?\d+ is followed by -?\d+`)
)

// partitionFiles lists the files with one of these suffixes in a data directory's partitions.
func partitionFiles(t *testing.T, dir string, ends ...string) (files []string) {
	t.Helper()
	for _, end := range ends {
		found, err := filepath.Glob(dir + "/*-*/*" + end)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range found {
			if !strings.Contains(f, "/__cluster_metadata-") {
				files = append(files, f)
			}
		}
	}
	return files
}

// TestDisk_ours_passes_kafka_dump_log_LOG_17 checks with Kafka's own tool that a broker's files are right after all
// kinds of writes, a kill and a clean stop.
func TestDisk_ours_passes_kafka_dump_log_LOG_17(t *testing.T) {
	t.Parallel()
	needKafka(t)
	b := proc.Start(t, ourSettings...)
	for name, configs := range ourTopics {
		diskTopic(t, b.Addr, name, 2, configs)
	}
	fillOurs(t, b)
	if code := b.Stop(); code != 0 {
		t.Fatalf("the broker ended with %d: %s", code, b.Output())
	}
	logs := partitionFiles(t, b.Dir, ".log")
	indexes := partitionFiles(t, b.Dir, ".index", ".timeindex")
	rolled, filled := 0, 0
	for _, f := range logs {
		if info, err := os.Stat(f); err == nil && info.Size() > 0 {
			filled++
		}
		if !strings.HasSuffix(f, "/00000000000000000000.log") {
			rolled++
		}
	}
	if rolled < 5 || len(partitionFiles(t, b.Dir, ".snapshot")) < 4 || len(indexes) < 2*filled {
		t.Errorf("the workload left %d later segments, %d index files of %d segments, %d snapshots: it shows too little",
			rolled, len(indexes), filled,
			len(partitionFiles(t, b.Dir, ".snapshot")))
	}
	of := func(topic string) []string {
		return slices.DeleteFunc(slices.Clone(logs), func(f string) bool { return !strings.Contains(f, "/"+topic+"-") })
	}
	for _, run := range []struct {
		files []string
		args  []string
		says  []string
	}{
		{logs, []string{"--deep-iteration"}, []string{"endTxnMarker: COMMIT", "endTxnMarker: ABORT"}},
		{append(slices.Clone(indexes), partitionFiles(t, b.Dir, ".snapshot", ".txnindex")...), nil, []string{"producerId: "}},
		{indexes, []string{"--index-sanity-check"}, nil},
		{indexes, []string{"--verify-index-only"}, nil},
		{of("__consumer_offsets"), []string{"--offsets-decoder"},
			[]string{`"group":"classic-group"`, `"group":"another-group"`, `"topic":"codecs"`}},
		// TXN-24
		{of("__transaction_state"), []string{"--transaction-log-decoder"},
			[]string{"transfer-0", "transfer-1", "transfer-2"}},
	} {
		out, problems := dumpLog(t, run.files, run.args...)
		if len(problems) > 0 {
			t.Errorf("kafka-dump-log %v:\n%s", run.args, strings.Join(problems[:min(len(problems), 20)], "\n"))
		}
		for _, says := range run.says {
			if !strings.Contains(out, says) {
				t.Errorf("kafka-dump-log %v doesn't show %s:\n%s", run.args, says, out[:min(len(out), 3000)])
			}
		}
	}
	dumpLogFindsDamage(t, logs)
}

// dumpLogFindsDamage proves that the checks above can fail. It changes one byte of a log, and one of its index.
func dumpLogFindsDamage(t *testing.T, logs []string) {
	t.Helper()
	var log string
	for _, f := range logs {
		if strings.Contains(f, "/codecs-0/00000000000000000000") {
			log = f
		}
	}
	dir := t.TempDir() + "/codecs-0/"
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	damaged := func(from, to string, at func(n int) int) {
		b, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if at != nil {
			b[at(len(b))] ^= 1
		}
		if err := os.WriteFile(to, b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const base = "00000000000000000000"
	damaged(log, dir+base+".log", func(n int) int { return n / 2 })
	if _, problems := dumpLog(t, []string{dir + base + ".log"}, "--deep-iteration"); len(problems) == 0 {
		t.Error("a byte of a batch was changed and nothing was found")
	}
	damaged(log, dir+base+".log", nil)
	damaged(strings.TrimSuffix(log, ".log")+".index", dir+base+".index", func(n int) int { return 8*(n/16) + 3 })
	if _, problems := dumpLog(t, []string{dir + base + ".index"}); len(problems) == 0 {
		t.Error("an entry of an index was changed and nothing was found")
	}
}

// TestDisk_ours_is_opened_by_Kafka_LOG_17 takes over empty topics from Kafka, fills them with our broker, and copies
// their folders back. Kafka must then have every record, and the groups' offsets.
func TestDisk_ours_is_opened_by_Kafka_LOG_17(t *testing.T) {
	t.Parallel()
	k := newKafka(t, "offsets.topic.num.partitions=3", "log.cleaner.enable=false",
		"log.retention.check.interval.ms=3600000")
	b := proc.New(t, ourSettings...)
	k.start(t)
	for name, configs := range ourTopics {
		diskTopic(t, k.addr, name, 2, configs)
	}
	produceKeys(t, k.addr, "codecs", 0, 0, 3, func(int) []byte { return []byte("Kafka's") })
	consumeSome(t, k.addr, "classic-group", false, 1)
	k.stop(t, false)
	if out, err := b.Command(t, "adopt", "--from", k.data(), "--data-dir", b.Dir); err != nil {
		t.Fatalf("kbroker adopt: %v\n%s", err, out)
	}
	b.Restart(t)
	fillOurs(t, b)
	want, groups := map[string][]string{}, map[string]kadm.OffsetResponses{}
	admin := kadm.NewClient(diskClient(t, b.Addr))
	for name := range ourTopics {
		want[name] = readTopic(t, b.Addr, name, kgo.ReadUncommitted())
	}
	for _, g := range []string{"classic-group", "another-group"} {
		var err error
		if groups[g], err = admin.FetchOffsets(diskContext(t), g); err != nil {
			t.Fatal(err)
		}
	}
	if code := b.Stop(); code != 0 {
		t.Fatalf("the broker ended with %d: %s", code, b.Output())
	}
	folders, err := filepath.Glob(b.Dir + "/*-[0-9]*")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range folders {
		if name := filepath.Base(f); !strings.HasPrefix(name, "__cluster_metadata-") {
			to := k.data() + "/" + name
			if err := os.RemoveAll(to); err != nil {
				t.Fatal(err)
			}
			if err := os.CopyFS(to, os.DirFS(f)); err != nil {
				t.Fatal(err)
			}
		}
	}
	starts, err := os.ReadFile(b.Dir + "/log-start-offset-checkpoint")
	if err == nil {
		err = os.WriteFile(k.data()+"/log-start-offset-checkpoint", starts, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	k.start(t)
	for name := range ourTopics {
		sameLines(t, name+" on Kafka", readTopic(t, k.addr, name, kgo.ReadUncommitted()), want[name])
	}
	theirs := kadm.NewClient(diskClient(t, k.addr))
	for g, offsets := range groups {
		got, err := theirs.FetchOffsets(diskContext(t), g)
		if err != nil {
			t.Fatal(err)
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			if is, _ := got.Lookup(o.Topic, o.Partition); is.At != o.At {
				t.Errorf("%s on Kafka is at %d of %s-%d, want %d", g, is.At, o.Topic, o.Partition, o.At)
			}
		})
	}
	// This producer has no producer id, because Kafka doesn't know which ones our broker has given out.
	again := diskClient(t, k.addr, kgo.DisableIdempotentWrite())
	if err := again.ProduceSync(diskContext(t),
		&kgo.Record{Topic: "codecs", Value: []byte("Kafka's again")}).FirstErr(); err != nil {
		t.Error(err)
	}
	log, err := os.ReadFile(k.dir + "/node1.log")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, " ERROR ") || strings.Contains(line, "orrupt") || strings.Contains(line, "ebuilding") {
			t.Errorf("Kafka says %s", line)
		}
	}
}
