// Package moderntest runs one consumer, share or streams group in a test, without the rest of its coordinator.
package moderntest

import (
	"bytes"
	"encoding/hex"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// Topics is a modern.Topics that tests can modify. The zero value has no topics.
type Topics struct {
	byName  map[string]topic
	named   map[[16]byte]string // includes deleted topics
	changes uint64
}

type topic struct {
	id         [16]byte
	partitions int32
}

// Set creates a topic or adds partitions to it. With 0 partitions, it deletes the topic.
func (t *Topics) Set(name string, partitions int32) {
	t.changes++
	if t.byName == nil {
		t.byName, t.named = map[string]topic{}, map[[16]byte]string{}
	}
	topic, ok := t.byName[name]
	topic.partitions = partitions
	if !ok {
		topic.id[0] = byte(t.changes)
	}
	t.byName[name], t.named[topic.id] = topic, name
	if partitions == 0 {
		delete(t.byName, name)
	}
}

// ID returns the ID of a topic.
func (t *Topics) ID(name string) [16]byte { return t.byName[name].id }

// Name returns the name of the topic with this ID, even if it has been deleted.
func (t *Topics) Name(id [16]byte) string { return t.named[id] }

func (t *Topics) TopicByName(name string) ([16]byte, int32, bool) {
	topic, ok := t.byName[name]
	return topic.id, topic.partitions, ok
}

func (t *Topics) TopicByID(id [16]byte) (string, bool) {
	if topic, ok := t.byName[t.named[id]]; !ok || topic.id != id {
		return "", false
	}
	return t.named[id], true
}

func (t *Topics) TopicNames() []string           { return slices.Sorted(maps.Keys(t.byName)) }
func (t *Topics) Racks([16]byte, int32) []string { return nil }
func (t *Topics) TopicsVersion() uint64          { return t.changes }

// Shard is a coord.Machine with one group.
type Shard[G modern.Group] struct {
	Group  G
	timers coord.Timers
}

func (s *Shard[G]) Replay(_ coord.Position, key, value []byte) error {
	kind, _, subkey, err := modern.ReadKey(key)
	if err != nil {
		return err
	}
	return s.Group.Replay(kind, subkey, value)
}

func (s *Shard[G]) EndTransaction(int64, bool)  {}
func (s *Shard[G]) Loaded(out *coord.Output)    { s.Group.Loaded(out) }
func (s *Shard[G]) Unloaded(*coord.Output)      { s.Group.Close() }
func (s *Shard[G]) Deadline() (int64, bool)     { return s.timers.Earliest() }
func (s *Shard[G]) RealDeadline() (int64, bool) { return s.timers.EarliestReal() }
func (s *Shard[G]) Tick(out *coord.Output)      { s.timers.Tick(out) }

// Driver runs a single group with the ID "g" under the test's control.
type Driver[G modern.Group] struct {
	coordtest.Driver[*Shard[G]]
	T          *testing.T
	Topics     Topics
	Settings   config.Layers
	Rebalances Rebalances
	shown      int
}

// NewDriver returns a driver for the group that newGroup creates. maxBytes limits the member data that the group
// retains.
func NewDriver[G modern.Group](t *testing.T, newGroup func(string, modern.Host) G, maxBytes int) *Driver[G] {
	static, err := config.NewStatic()
	if err != nil {
		t.Fatal(err)
	}
	d := &Driver[G]{T: t}
	d.Settings = config.Layers{Static: static, Broker: map[string]string{}, Group: map[string]string{}}
	d.Now = 1_000_000
	d.NewMachine = func() *Shard[G] {
		s := &Shard[G]{}
		s.Group = newGroup("g", modern.Host{Log: slog.New(slog.DiscardHandler), Timers: &s.timers, Topics: &d.Topics,
			MaxMembers: 100, MaxBytes: maxBytes, Settings: func(string) config.Layers { return d.Settings },
			Rebalanced: d.Rebalances.Add})
		return s
	}
	d.Machine = d.NewMachine()
	return d
}

// On runs op against the group.
func (d *Driver[G]) On(op func(g G, out *coord.Output)) {
	d.Do(func(s *Shard[G], out *coord.Output) { op(s.Group, out) })
}

// ShowLog emits an event for each record written since the last call. kinds maps record types to names.
func (d *Driver[G]) ShowLog(kinds map[int16]string) {
	for ; d.shown < len(d.Log); d.shown++ {
		r := d.Log[d.shown].Record
		kind, _, subkey, _ := modern.ReadKey(r.Key) // Replay has already validated the key
		line := strings.TrimSpace(kinds[kind] + " " + subkey)
		if r.Value == nil {
			line += " deleted"
		}
		d.Event("%s", line)
	}
}

// RoundTrip checks that records written by Kafka yield the same bytes when they are decoded with read and encoded
// again. Each line of the file has a key and a value in hex. kinds is the expected number of distinct record types.
func RoundTrip(t *testing.T, file string, kinds int,
	read func(kind int16, subkey string, value []byte) (schema.Record, error)) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[int16]bool{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		k, v, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, _ := hex.DecodeString(k)
		want, _ := hex.DecodeString(v)
		kind, group, subkey, err := modern.ReadKey(key)
		if err != nil {
			t.Fatal(err)
		}
		value, err := read(kind, subkey, want)
		if err != nil {
			t.Fatalf("kind %d: %v", kind, err)
		}
		if r := modern.NewRecord(kind, group, subkey, value); !bytes.Equal(r.Key, key) || !bytes.Equal(r.Value, want) {
			t.Errorf("kind %d\n got %x %x\nwant %x %x", kind, r.Key, r.Value, key, want)
		}
		seen[kind] = true
	}
	if len(seen) != kinds {
		t.Errorf("the file has %d kinds of records, want %d", len(seen), kinds)
	}
}
