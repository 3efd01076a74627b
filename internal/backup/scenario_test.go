package backup

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/backup/restored"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// script runs the commands of testdata/*.txt; testdata/README lists them. Backups are shown as b1, b2 and so on, and
// chunks as c1, c2, in the order in which they first appear.
type script struct {
	*world
	scenario.Events
	processes map[string]*process
	times     map[string]int64
	aliases   map[string]string
	counts    map[string]int
}

func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		s := &script{world: newWorld(t), processes: map[string]*process{}, times: map[string]int64{},
			aliases: map[string]string{}, counts: map[string]int{}}
		return func(line string) []string {
			c := scenario.Parse(t, line)
			if !s.changeCluster(c) && !s.changeStore(c) && !s.runCommand(c) {
				t.Fatalf("unknown command %q", line)
			}
			events := s.Take()
			for i, event := range events {
				events[i] = s.abbreviate(event)
			}
			return events
		}
	})
}

var longNames = regexp.MustCompile(`[0-9a-f]{64}|\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z|restore [0-9a-f]{16}`)

// gzipError depends on the exact bytes of a manifest.
var gzipError = regexp.MustCompile(`(json\.gz is corrupt): [\w: ]+`)

func (s *script) abbreviate(event string) string {
	event = gzipError.ReplaceAllString(event, "$1")
	return longNames.ReplaceAllStringFunc(event, func(name string) string {
		kind := "c"
		if strings.HasSuffix(name, "Z") {
			kind = "b"
		} else if strings.HasPrefix(name, "restore") {
			kind = "r"
		}
		if s.aliases[name] == "" {
			s.counts[kind]++
			s.aliases[name] = fmt.Sprint(kind, s.counts[kind])
		}
		return s.aliases[name]
	})
}

// expand is the inverse of abbreviate, for a path or a name.
func (s *script) expand(path string) string {
	for name, alias := range s.aliases {
		path = regexp.MustCompile(`\b`+alias+`\b`).ReplaceAllString(path, name)
	}
	return path
}

func (s *script) changeCluster(c scenario.Command) bool {
	var topic *testTopic
	if len(c.Words) > 0 {
		topic = s.topics[c.Words[0]]
	}
	switch c.Verb {
	case "topic":
		s.createTopic(c.Words[0], c.Named)
	case "configure":
		topic.configs = c.Named
		topic.log.SetConfig(metadata.LogConfig(config.Layers{Static: s.static, Topic: c.Named}))
	case "delete-topic":
		delete(s.topics, topic.name)
	case "produce":
		for _, records := range c.Words[1:] {
			s.produce(topic, c.Int("txn", 0), c.Int("skew", 0), strings.Split(records, ",")...)
		}
	case "commit":
		s.endTransaction(c.Number(0), batch.ControlCommit)
	case "abort":
		s.endTransaction(c.Number(0), batch.ControlAbort)
	case "coordinator":
		s.writeTransactionState(c)
	case "offset":
		key := kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: c.Words[0]}
		value := kmsg.OffsetCommitValue{Version: 3, Offset: c.Number(1)}
		b := batch.NewBuilder().Append(s.tick(), key.AppendTo(nil), value.AppendTo(nil))
		s.topics[metadata.ConsumerOffsetsTopic].append(b.Build(), s.millis)
	case "compact":
		if !s.compact(topic) {
			s.Add("the cleaner is paused")
		}
	case "delete-records":
		s.deleteRecords(topic, c.Number(1))
	case "truncate":
		testkit.Check(s.t, topic.log.TruncateTo(c.Number(1)))
	case "leader-epoch":
		topic.epoch = int32(c.Number(1))
	case "roll":
		testkit.Must(topic.log.RollActive(s.tick(), 0))
	case "upload":
		s.upload(topic, c.Number(1))
	case "lose":
		s.loseBatch(topic, c.Number(1))
	case "corrupt-object":
		s.corruptObject(topic)
	case "corrupt":
		s.corruptRecord(topic, c.Words[1])
	case "offline", "online":
		topic.offline = c.Verb == "offline"
	case "cluster":
		s.brokers, s.ignoresPauses = int(c.Int("brokers", 1)), c.Has("ignores-pauses")
		s.extra = []metadata.Record{metadata.FormationRecord(c.Text("formation", "first"))}
	case "defaults":
		var settings []string
		for name, value := range c.Named {
			settings = append(settings, name, value)
		}
		s.static = metadatatest.Static(s.t, settings...)
	case "wait":
		s.millis += testkit.Must(text.ParseDuration(c.Words[0])).Milliseconds()
	case "now":
		s.times[c.Words[0]] = s.millis
	default:
		return false
	}
	return true
}

// writeTransactionState logs the decision to commit a producer's transaction in a topic, or its completion.
func (s *script) writeTransactionState(c scenario.Command) {
	producer, key := c.Number(1), kmsg.TxnMetadataKey{TransactionalID: c.Words[1]}
	value := kmsg.TxnMetadataValue{ProducerID: producer, ProducerEpoch: s.epochs[producer] + 1,
		State: kmsg.TransactionStateCompleteCommit, ClientTransactionVersion: 2,
		Topics: []kmsg.TxnMetadataValueTopic{{Topic: c.Words[2], Partitions: []int32{0}}}}
	value.Version = int16(c.Int("version", 1))
	if c.Has("decides") {
		value.State = kmsg.TransactionStatePrepareCommit
	}
	b := batch.NewBuilder().Append(s.tick(), key.AppendTo(nil), value.AppendTo(nil))
	s.topics[metadata.TransactionStateTopic].append(b.Build(), s.millis)
}

// corruptRecord changes a value in a topic's first segment.
func (s *script) corruptRecord(topic *testTopic, value string) {
	name := topic.dir() + "/00000000000000000000.log"
	at := strings.Index(string(testkit.Must(vfs.ReadFile(s.fs, name, 1<<20))), value)
	file := testkit.Must(s.fs.Open(name, os.O_RDWR))
	testkit.Must(file.WriteAt([]byte("?"), int64(at)))
	testkit.Check(s.t, file.Close())
}

func (s *script) changeStore(c scenario.Command) bool {
	ctx := s.t.Context()
	switch c.Verb {
	case "rot":
		s.flipBit(s.expand(c.Words[0]))
	case "remove":
		testkit.Check(s.t, s.store.Delete(ctx, s.expand(c.Words[0])))
	case "put":
		testkit.Check(s.t, s.store.Put(ctx, s.expand(c.Words[0]), make([]byte, c.Int("bytes", 1))))
	case "store":
		s.chunkBytes, s.store.MaxBytes = int(c.Int("chunk-bytes", int64(s.chunkBytes))), 0
		if free := c.Int("free", -1); free >= 0 {
			s.store.MaxBytes = s.store.Bytes() + free
		}
	case "rewrite": // as an older version wrote it, or for another cluster
		m := testkit.Must(Load(ctx, s.store, s.expand(c.Words[0])))
		m.CompactionChecked, m.Cluster = false, c.Text("cluster", m.Cluster)
		m.TopicDefaults = nil
		for _, p := range m.Partitions {
			if c.Has("format-17") {
				continue
			}
			p.Compact, p.RetentionMillis = false, nil
			for i := range p.Chunks {
				p.Chunks[i].MinMillis = 0
			}
		}
		testkit.Check(s.t, s.store.Put(ctx, manifestPath(m.Name), m.encode()))
	case "ls":
		for _, dir := range []string{manifestDir, chunkDir, lockDir} {
			var names []string
			for _, o := range testkit.Must(s.store.List(ctx, dir)) {
				names = append(names, strings.TrimSuffix(s.abbreviate(o.Name), manifestSuffix))
			}
			if slices.Sort(names); len(names) > 0 {
				s.Add("%s: %s", dir, strings.Join(names, " "))
			}
		}
	default:
		return false
	}
	return true
}

func (s *script) runCommand(c scenario.Command) bool {
	o := TakeOptions{Keep: int(c.Int("keep", 0)), Full: c.Has("full"), SkipVerify: c.Has("skip-verify"),
		AcceptLoss: c.Has("accept-loss")}
	switch c.Verb {
	case "backup":
		s.advance(s.startBackup(o), c)
	case "start":
		s.processes[c.Words[0]] = s.startBackup(o)
		fallthrough
	case "continue":
		s.advance(s.processes[c.Words[0]], c)
	case "kill":
		s.processes[c.Words[0]].kill()
	case "restore":
		s.runRestore(c)
	case "verify":
		results, err := Verify(s.t.Context(), VerifyOptions{From: s.store, Name: s.expand(c.Text("backup", "")),
			env: s.environment()})
		for _, r := range results {
			s.Add("%s: %s, %d bytes, problems: %q", r.Name, text.Counted(r.Partitions, "partition"), r.Bytes, r.Problems)
		}
		s.report(err)
	default:
		return false
	}
	return true
}

// advance runs a process to its exit, or until its next request matches the pattern "until".
func (s *script) advance(p *process, c scenario.Command) {
	matches := func(name string) bool {
		pattern := c.Optional(name)
		return pattern != nil && regexp.MustCompile(*pattern).MatchString(s.abbreviate(p.next))
	}
	for ; p.next != "" && !matches("until"); p.step() {
		if c.Has("trace") {
			s.Add("> %s", p.next)
		}
		if matches("fail") {
			p.fault = storetest.Fail
		} else if matches("flip") {
			p.fault = storetest.FlipBit
		} else if matches("ignore") {
			p.fault = storetest.Ignore
		}
	}
	if p.next != "" {
		s.Add("about to %s", p.next)
		return
	}
	if m := p.taken.Backup; m != nil {
		s.Add("stored %s: version %d, wrote %d bytes, recorded %v", m.Name, m.Version, p.taken.WrittenBytes,
			s.lastBackup.Equal(m.Time))
		for _, p := range m.Partitions {
			line := fmt.Sprintf("  %v [%d,%d)", p, p.Start, p.End)
			for _, c := range p.Chunks {
				line += fmt.Sprintf(" %s[%d,%d)", c.name(), c.First, c.End)
			}
			s.Add("%s", strings.TrimRight(line+" "+p.Missing, " "))
		}
	}
	if len(p.taken.Pruned) > 0 {
		s.Add("pruned %s", strings.Join(p.taken.Pruned, " "))
	}
	s.addAll("warning", p.taken.Warnings)
	s.report(p.err)
}

func (s *script) addAll(kind string, lines []string) {
	for _, line := range lines {
		s.Add("%s: %s", kind, line)
	}
}

func (s *script) report(err error) {
	if loss, ok := errors.AsType[*LossError](err); ok {
		s.addAll("difference", loss.Differences)
		err = errors.New(strings.Split(loss.Summary, ". Pass")[0])
	}
	if err != nil {
		s.Add("error: %s", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}

func (s *script) runRestore(c scenario.Command) {
	o := RestoreRequest{Name: s.expand(c.Text("backup", "")), AcceptLoss: c.Has("accept-loss"), Alone: c.Has("alone"),
		NodeID: int32(c.Int("node", -1)), SchemasTopic: "_schemas"}
	if c.Optional("topics") != nil {
		o.Topics = c.List("topics")
	}
	if until := c.Optional("until"); until != nil {
		o.Until = time.UnixMilli(s.times[*until])
	}
	for _, name := range []string{"log.retention.ms", "log.retention.bytes"} {
		if retention := c.Optional(name); retention != nil {
			o.Static = metadatatest.Static(s.t, name, *retention)
		}
	}
	if c.Has("tiered") {
		o.Tiered = &TieredSource{Store: s.tiered, StoreID: testStoreID}
	}
	if c.Has("keep-expired") {
		o.Expired = KeepExpired
	} else if c.Has("drop-expired") {
		o.Expired = DropExpired
	}
	result, err := s.restore(o)
	if err != nil {
		s.report(err)
		if _, statErr := result.fs.Stat("/data"); statErr == nil {
			s.Add("unfinished: %v", restored.Unfinished(result.fs, "/data"))
		}
		return
	}
	s.Add("restored %s as broker %d of %v, %s", result.Backup.Name, result.NodeID, result.Brokers,
		text.Counted(result.Partitions, "partition"))
	if id := testkit.Must(restored.ReadIdentity(result.fs, "/data")); id.ID != "" {
		s.Add("identity: %s", id.ID)
	}
	for _, name := range slices.Sorted(maps.Keys(result.logs)) {
		l, records := result.logs[name], result.logs[name].records.String()
		if metadata.IsInternalTopic(name) {
			records = describeOffsets(l.records)
		}
		if c.Has("metadata") {
			resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}
			p := result.image.Partition(name, 0)
			records += fmt.Sprintf(" %v leader %d epoch %d isr %v", result.image.Configs(resource), p.Leader,
				p.LeaderEpoch, p.ISR)
		}
		s.Add("%s", strings.TrimRight(fmt.Sprintf("  %s [%d,%d) %s", name, l.start, l.end, records), " "))
	}
	for _, p := range result.Tiered {
		if !p.FromBackup {
			s.Add("  %s [%d,%d) from tiered storage", p.Topic, p.Start, p.End)
		}
	}
	s.addAll("accepted", result.Accepted)
	s.addAll("note", result.Notes)
}

func describeOffsets(records view) string {
	var words []string
	for key, value := range records.table() {
		k, v := kmsg.NewOffsetCommitKey(), kmsg.NewOffsetCommitValue()
		_, _ = k.ReadFrom([]byte(key)), v.ReadFrom([]byte(value))
		words = append(words, fmt.Sprintf("%s@%d", k.Topic, v.Offset))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}
