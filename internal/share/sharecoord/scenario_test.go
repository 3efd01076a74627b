package sharecoord

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestScenarios runs the scripts in testdata. A share partition is written GROUP/TOPIC, where TOPIC is a digit; topics
// have one partition each. Commands control time, commits and failures:
//
//	config [updates=N] [partitions=N] [batches=N]      settings, before anything else
//	init GROUP/TOPIC [epoch=] [start=]
//	read GROUP/TOPIC [leader=]
//	write GROUP/TOPIC [epoch=] [leader=] [start=] [complete=] [FIRST-LAST:STATE:COUNT ...]
//	delete GROUP/TOPIC       summary GROUP/TOPIC
//	together COMMAND; COMMAND; ...       operations that arrive in one batch
//	delete-topic TOPIC ...               with "quietly", no coordinator is loaded at the time
//	expect-topic TOPIC                   the topic does not exist yet, but is expected
//	tick MILLIS       hold (holds commits back)     release       fail (the next append)      restart
//	log               shows what was written since the last log command
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(*testing.T) scenario.Driver {
		d := newDriver()
		return d.Player(d.run)
	})
}

// driver runs a shard deterministically.
type driver struct {
	coordtest.Driver[*Shard]
	cfg  Config
	gone map[[16]byte]bool
	// expected holds the topics in gone that are expected to be created.
	expected map[[16]byte]bool
	shown    int
}

func newDriver() *driver {
	d := &driver{cfg: DefaultConfig(), gone: map[[16]byte]bool{}, expected: map[[16]byte]bool{}}
	d.Now = 1_000_000
	topics := func(id [16]byte) (int32, bool) { return 1, !d.gone[id] }
	d.NewMachine = func() *Shard {
		return newShard(d.cfg, slog.New(slog.DiscardHandler), 0, topics,
			func() map[[16]byte]bool { return d.expected }, func(before int64) { d.Event("prune before %d", before) })
	}
	d.Machine = d.NewMachine()
	return d
}

func (d *driver) run(command string) {
	name, rest, _ := strings.Cut(command, " ")
	words := strings.Fields(rest)
	switch name {
	case "config":
		for _, w := range words {
			key, n := number(w)
			*map[string]*int{"updates": &d.cfg.UpdatesPerSnapshot, "partitions": &d.cfg.Limits.PartitionsPerShard,
				"batches": &d.cfg.Limits.BatchesPerPartition}[key] = int(n)
		}
		d.Machine = d.NewMachine()
	case "together":
		var ops []*Operation
		for command := range strings.SplitSeq(rest, ";") {
			ops = append(ops, d.operation(strings.TrimSpace(command)))
		}
		d.Do(func(m *Shard, out *coord.Output) { m.Do(out, ops) })
	case "delete-topic":
		quietly, ids := false, map[[16]byte]bool{}
		for _, w := range words {
			if w == "quietly" {
				quietly = true
				continue
			}
			ids[[16]byte{w[0]}] = true
		}
		maps.Copy(d.gone, ids)
		if !quietly {
			d.Do(func(m *Shard, out *coord.Output) { m.deletedTopics(out, ids) })
		}
	case "expect-topic":
		id := [16]byte{words[0][0]}
		d.gone[id], d.expected[id] = true, true
	case "tick":
		_, n := number("=" + words[0])
		d.Tick(n)
	case "hold":
		d.Hold()
	case "release":
		d.Release()
	case "fail":
		d.FailNext(fmt.Errorf("%w: a test", replica.ErrNotEnoughReplicas))
	case "restart":
		d.Restart()
	case "log":
		for ; d.shown < len(d.Log); d.shown++ {
			d.Event("%d %s", d.shown, show(d.Log[d.shown].Record))
		}
	default:
		op := d.operation(command)
		d.Do(func(m *Shard, out *coord.Output) { m.Do(out, []*Operation{op}) })
	}
}

func number(w string) (key string, n int64) {
	key, text, _ := strings.Cut(w, "=")
	if _, err := fmt.Sscan(text, &n); err != nil {
		panic(w)
	}
	return key, n
}

func (d *driver) operation(command string) *Operation {
	words := strings.Fields(command)
	kind := slices.Index([]string{"init", "read", "write", "delete", "summary"}, words[0])
	if kind < 0 {
		panic("unknown command " + command)
	}
	group, topic, _ := strings.Cut(words[1], "/")
	op := &Operation{Kind: Kind(kind), Key: Key{Group: group, TopicID: [16]byte{topic[0]}}, StartOffset: -1,
		CompleteCount: noCount}
	for _, w := range words[2:] {
		var b Batch
		if _, err := fmt.Sscanf(w, "%d-%d:%d:%d", &b.First, &b.Last, &b.State, &b.Count); err == nil {
			op.Batches = append(op.Batches, b)
			continue
		}
		switch key, n := number(w); key {
		case "epoch":
			op.StateEpoch = int32(n)
		case "leader":
			op.LeaderEpoch = int32(n)
		case "start":
			op.StartOffset = n
		case "complete":
			op.CompleteCount = int32(n)
		default:
			panic(w)
		}
	}
	op.Done = func(a Result) {
		switch {
		case a.Code != 0:
			d.Event("%s %s: %s, %s", words[0], words[1], kerr.TypedErrorForCode(a.Code).Message, a.Message)
		case op.Kind == Read || op.Kind == Summarize:
			d.Event("%s %s: epoch=%d leader=%d start=%d complete=%d%s", words[0], words[1], a.StateEpoch, a.LeaderEpoch,
				a.StartOffset, a.CompleteCount, texts(a.Batches))
		default:
			d.Event("%s %s: done", words[0], words[1])
		}
	}
	return op
}

func texts(batches []Batch) (s string) {
	for _, b := range batches {
		s += fmt.Sprintf(" %d-%d:%d:%d", b.First, b.Last, b.State, b.Count)
	}
	return s
}

// show returns a record as text.
func show(r coord.Record) string {
	kind, err := schema.KindOf(r.Key)
	var k Key
	err = errors.Join(err, schema.ReadKey(r.Key, &k))
	key := k.Group + "/" + string(k.TopicID[:1])
	if r.Value == nil {
		return "gone " + key
	}
	if kind == schema.KindShareSnapshot {
		v, valueErr := readSnapshot(r.Value)
		if err := errors.Join(err, valueErr); err != nil {
			return err.Error()
		}
		return fmt.Sprintf("snapshot %s: %d epoch=%d leader=%d start=%d complete=%d created=%d written=%d%s", key,
			v.snapshotEpoch, v.stateEpoch, v.leaderEpoch, v.startOffset, v.completeCount, v.createdWall, v.writtenWall,
			texts(v.batches))
	}
	v, valueErr := readUpdate(r.Value)
	if err := errors.Join(err, valueErr); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("update %s: %d leader=%d start=%d complete=%d%s", key, v.snapshotEpoch, v.leaderEpoch,
		v.startOffset, v.completeCount, texts(v.batches))
}
