package txncoord

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// TestScenarios runs the scripts in testdata. Commands control time, commits, markers and failures. Producer ids are
// assigned from 1000 on.
//
//	init NAME ID [timeout=] [producer=PID/EPOCH]
//	add NAME ID PID/EPOCH TOPIC:PARTITION ...        write NAME ID PID/EPOCH TOPIC:PARTITION ... (adds them implicitly)
//	alone (no other broker coordinates)              owe PID, pay PID (its last markers aren't committed, and are)
//	begun N TOPIC:PARTITION ... (reports where the next transaction has begun)      awaited N
//	full (offset commits are rejected for lack of space)                            freed
//	verify NAME ID PID/EPOCH TOPIC:PARTITION ...
//	commit NAME ID PID/EPOCH [v1]                    abort NAME ID PID/EPOCH [v1]
//	marked N [TOPIC:PARTITION ...] (reports markers of the Nth decision as written; without partitions, all)
//	tick MILLIS       hold (holds commits back)      release       timeout (fails the held commits)
//	fail KIND (the next append)                      restart (a new coordinator loads the log)
//	unload            describe ID                    list          log (what was written since the last log command)
//	set ID PID/EPOCH STATE (a record of an earlier coordinator; before a restart)                  limit NAME N
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		d := newDriver(t)
		return func(command string) []string {
			d.run(strings.Fields(command))
			return d.Take()
		}
	})
}

type driver struct {
	coordtest.Driver[*Shard]
	t      *testing.T
	cfg    Config
	ids    int64
	lives  uint32
	orders []Markers
	shown  int
	// alone is the result of Standalone. owing holds the producers whose last markers are not committed yet.
	alone bool
	owing map[int64]bool
	// noSpace is the result of AdmitTransaction.
	noSpace error
}

func newDriver(t *testing.T) *driver {
	d := &driver{t: t, cfg: DefaultConfig(), ids: 999, owing: map[int64]bool{}}
	d.Now = 1_000_000
	d.NewMachine = func() *Shard {
		d.lives++
		return newShard(d.cfg, slog.New(slog.DiscardHandler), 0, 0, d.lives, d)
	}
	d.Machine = d.NewMachine()
	return d
}

// WriteMarkers implements effects.
func (d *driver) WriteMarkers(m Markers) {
	d.orders = append(d.orders, m)
	end := "abort"
	if m.Commit {
		end = "commit"
	}
	d.Event("order %d: %s %s of %s in %s v%d", len(d.orders), end, producerText(Producer{m.ProducerID, m.Epoch}), m.ID,
		partitionsText(m.Partitions), m.TransactionVersion)
}

// AwaitMarkers implements effects.
func (d *driver) AwaitMarkers(m Markers) {
	d.orders = append(d.orders, m)
	d.Event("order %d: await markers of %s in %s", len(d.orders), m.ID, partitionsText(m.Partitions))
}

// MarkersCommitted implements effects.
func (d *driver) MarkersCommitted(producerID int64, _ []TopicPartition) bool {
	return !d.owing[producerID]
}

// Standalone implements effects.
func (d *driver) Standalone() bool { return d.alone }

// AdmitTransaction implements effects.
func (d *driver) AdmitTransaction(int32) error { return d.noSpace }

func producerText(p Producer) string { return fmt.Sprintf("%d/%d", p.ID, p.Epoch) }

func partitionsText(partitions []TopicPartition) string {
	var words []string
	for _, p := range partitions {
		words = append(words, fmt.Sprintf("%s:%d", p.Topic, p.Partition))
	}
	return strings.Join(words, " ")
}

func (d *driver) producer(s string) Producer {
	id, epoch, ok := strings.Cut(s, "/")
	n, err := strconv.ParseInt(id, 10, 64)
	e, err2 := strconv.ParseInt(epoch, 10, 16)
	if !ok || err != nil || err2 != nil {
		d.t.Fatalf("%q is no producer", s)
	}
	return Producer{n, int16(e)}
}

func (d *driver) partitions(words []string) (partitions []TopicPartition) {
	for _, w := range words {
		topic, n, _ := strings.Cut(w, ":")
		partitions = append(partitions, TopicPartition{Topic: topic, Partition: int32(d.number(n))})
	}
	return partitions
}

func (d *driver) number(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	testkit.Check(d.t, err)
	return n
}

func (d *driver) run(words []string) {
	switch words[0] {
	case "init":
		d.init(words[1:])
	case "alone":
		d.alone = true
	case "full":
		d.noSpace = storage.ErrNoSpace
	case "freed":
		d.noSpace = nil
	case "owe", "pay":
		d.owing[d.number(words[1])] = words[0] == "owe"
	case "add", "write":
		d.Do(func(s *Shard, out *coord.Output) {
			s.addPartitions(out, &AddPartitions{ID: words[2], Producer: d.producer(words[3]), Implicit: words[0] == "write",
				Partitions: d.partitions(words[4:]), Reply: func(code int16) {
					d.Event("%s: %s", words[1], coordtest.CodeName(code))
				}})
		})
	case "verify":
		d.Do(func(s *Shard, out *coord.Output) {
			s.verifyPartitions(out, &VerifyPartitions{ID: words[2], Producer: d.producer(words[3]),
				Partitions: d.partitions(words[4:]), Reply: func(codes []int16) {
					line := words[1] + ":"
					for _, c := range codes {
						line += " " + coordtest.CodeName(c)
					}
					d.Event("%s", line)
				}})
		})
	case "commit", "abort":
		d.end(words)
	case "marked", "begun", "awaited":
		n := int(d.number(words[1]))
		if n > len(d.orders) {
			d.Event("there is no order %d", n)
			return
		}
		m := d.orders[n-1]
		partitions := m.Partitions
		if len(words) > 2 {
			partitions = d.partitions(words[2:])
		}
		d.Do(func(s *Shard, out *coord.Output) {
			switch words[0] {
			case "begun":
				s.onNextTxnStarted(out, m.ID, m.Decision, partitions)
			case "awaited":
				s.onMarkersCommitted(out, m.ID, m.Decision)
			default:
				s.onMarkersWritten(out, m.ID, m.Decision, partitions)
			}
		})
	case "tick", "hold", "release", "restart", "unload":
		d.Control(scenario.Parse(d.t, strings.Join(words, " ")))
	case "timeout":
		d.Complete(coord.ErrTimeout)
	case "fail":
		d.FailNext(map[string]error{"not-coordinator": coord.ErrNotCoordinator, "timeout": coord.ErrTimeout,
			"too-large": coord.ErrTooLarge}[words[1]])
	case "describe":
		x, ok := d.Machine.describe(words[1])
		if !ok {
			d.Event("%s: unknown", words[1])
			return
		}
		d.Event("%s: %s %s timeout=%d start=%d partitions=%s", x.ID, producerText(x.Producer), x.State, x.TimeoutMillis,
			x.StartMillis, partitionsText(x.Partitions))
	case "list":
		for _, x := range d.Machine.List() {
			d.Event("%s: %s %s", x.ID, producerText(x.Producer), x.State)
		}
	case "log":
		d.showLog()
	case "set":
		p := d.producer(words[2])
		m := txnMetadata{producerID: p.ID, producerEpoch: p.Epoch, previousProducerID: -1, nextProducerID: -1,
			timeoutMillis: 60000, startWall: -1, updateWall: d.Now}
		m.state = State(slices.Index(stateNames[:], words[3]))
		d.Log = append(d.Log, coordtest.Logged{ProducerID: -1, Record: m.record(words[1])})
		d.shown = len(d.Log)
	case "limit":
		n := int(d.number(words[2]))
		switch words[1] {
		case "ids":
			d.cfg.Limits.IDsPerShard = n
		case "partitions":
			d.cfg.Limits.PartitionsPerTransaction = n
		case "parked":
			d.cfg.Limits.DelayedPerTransaction = n
		default:
			d.t.Fatalf("no limit %q", words[1])
		}
		d.Machine = d.NewMachine()
	default:
		d.t.Fatalf("no command %q", words[0])
	}
}

func (d *driver) init(words []string) {
	r := InitProducerID{ID: words[1], TimeoutMillis: 60000, Expected: noProducer, NewProducerID: -1}
	for _, w := range words[2:] {
		switch k, v, _ := strings.Cut(w, "="); k {
		case "timeout":
			r.TimeoutMillis = int32(d.number(v))
		case "producer":
			r.Expected = d.producer(v)
		default:
			d.t.Fatalf("no option %q", k)
		}
	}
	r.Reply = d.replyTo(words[0])
	r.OnNeedsID = func() {
		again := r
		d.ids++
		again.NewProducerID = d.ids
		d.Do(func(s *Shard, out *coord.Output) { s.initProducerID(out, &again) })
	}
	d.Do(func(s *Shard, out *coord.Output) { s.initProducerID(out, &r) })
}

// replyTo returns a Reply that records the producer or the error under a request's name.
func (d *driver) replyTo(name string) func(Producer, int16) {
	return func(p Producer, code int16) {
		if code != 0 {
			d.Event("%s: %s", name, coordtest.CodeName(code))
			return
		}
		d.Event("%s: %s", name, producerText(p))
	}
}

func (d *driver) end(words []string) {
	r := EndTxn{ID: words[2], Producer: d.producer(words[3]), Commit: words[0] == "commit", V2: true, NewProducerID: -1}
	if len(words) > 4 && words[4] == "v1" {
		r.V2 = false
	}
	r.Reply = d.replyTo(words[1])
	r.OnNeedsID = func() {
		again := r
		d.ids++
		again.NewProducerID = d.ids
		d.Do(func(s *Shard, out *coord.Output) { s.endTxn(out, &again) })
	}
	d.Do(func(s *Shard, out *coord.Output) { s.endTxn(out, &r) })
}

func (d *driver) showLog() {
	for ; d.shown < len(d.Log); d.shown++ {
		e := d.Log[d.shown].Record
		id, m, err := decodeRecord(e.Key, e.Value)
		testkit.Check(d.t, err)
		if m == nil {
			d.Event("%s deleted", id)
			continue
		}
		line := fmt.Sprintf("%s %s %s previous=%d next=%d v%d", id, producerText(m.producer()), m.state,
			m.previousProducerID, m.nextProducerID, m.version)
		if len(m.partitions) > 0 {
			line += " " + partitionsText(m.partitions)
		}
		d.Event("%s", line)
	}
}
