package replica

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
)

// TestScenarios runs the scripts in testdata on the core of broker 1, which leads. They play the log, the followers and
// the controller, and show what is committed and which ISR is asked for. Broker N has the broker epoch 10*N.
//
//	config [min=1] [lag=100] [silence=0] [fsync]     min.insync.replicas, and times in ms
//	lead ISR [replicas=1,2,3] [end=0] [hw=0] [recovering]      begins a leader epoch
//	isr ISR [offline=ID]                             the metadata of the next partition epoch
//	append END [bytes=100]                           sync END
//	fetch ID OFFSET [start=0] [epoch=N] [again]      again: it was sent these records before
//	answer taken|stale|ineligible|unknown [to=LEADER_EPOCH,PARTITION_EPOCH]
//	broker ID fenced|stopping|restarted|full|gone|up
//	tick MILLIS                                      the leader looks once, after that time
//	run MILLIS [ID ...]                              it looks every 250 ms, while these brokers fetch other partitions
//	connected [ID ...]                               these brokers confirm probes from now on
//	low-start START ID ...                           of the leader's log and these live replicas
//	show                                             the high watermark and the followers' lags
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata", func(t *testing.T) scenario.Driver {
		d := &leaderDriver{t: t, now: 1000, minISR: 1, p: &Partition{leader: leader{self: 1, lagMillis: 100}},
			brokers: map[int32]*metadata.BrokerInfo{2: {Epoch: 20}, 3: {Epoch: 30}}}
		d.host.Metadata = &metadatatest.View{Brokers: d.brokers}
		return d.run
	})
}

// leaderDriver runs a leader by hand.
type leaderDriver struct {
	t        *testing.T
	p        *Partition // only holds the leader
	host     Host
	now      int64
	minISR   int
	info     metadata.PartitionInfo
	brokers  map[int32]*metadata.BrokerInfo
	contacts BrokerContacts
	shown    int64 // the high watermark
	events   scenario.Events
}

var changeAnswers = map[string]changeOutcome{"taken": changeAccepted, "stale": changeStale,
	"ineligible": changeIneligible,
	"unknown":    changeUnknown}

func (d *leaderDriver) run(line string) []string {
	c, l, eligible := scenario.Parse(d.t, line), &d.p.leader, d.host.eligible
	switch c.Verb {
	case "config":
		d.minISR, l.lagMillis, l.unreachableMillis = int(c.Int("min", 1)), c.Int("lag", 100), c.Int("silence", 0)
		l.fsync = c.Has("fsync")
	case "lead":
		d.info = metadata.PartitionInfo{Leader: 1, LeaderEpoch: d.info.LeaderEpoch + 1, ISR: c.IDs(c.Words[0]),
			PartitionEpoch: d.info.PartitionEpoch + 1, Replicas: c.IDs(c.Text("replicas", "1,2,3")),
			Recovering: c.Has("recovering")}
		d.p.leads, d.shown = true, c.Int("hw", 0)
		d.settle("", l.lead(d.now, &d.info, d.minISR, c.Int("end", 0), c.Int("end", 0), d.shown, eligible))
	case "isr":
		d.info.ISR, d.info.Offline, d.info.Recovering = c.IDs(c.Words[0]), c.IDs(c.Text("offline", "")), false
		d.info.PartitionEpoch++
		d.settle("", l.updateMetadata(&d.info, d.minISR, eligible))
	case "append":
		d.settle("", l.appended(c.Number(0), c.Int("bytes", 100)))
	case "sync":
		d.settle("", l.synced(c.Number(0)))
	case "fetch":
		id, offset := int32(c.Number(0)), c.Number(1)
		if c.Has("again") {
			l.recordRepeatedFetch(d.now, id, offset, d.host.full(id))
		}
		d.settle("", l.fetched(d.now, id, c.Int("epoch", 10*int64(id)), offset, c.Int("start", 0), eligible))
	case "answer":
		to := c.IDs(c.Text("to", fmt.Sprintf("%d,%d", l.epoch, l.change.partitionEpoch)))
		d.settle("", l.onChangeResponse(d.now, to[0], to[1], changeAnswers[c.Words[0]]))
	case "broker":
		b := &metadata.BrokerInfo{Epoch: 10 * c.Number(0), Fenced: c.Has("fenced"), Draining: c.Has("stopping"),
			Full: c.Has("full")}
		if c.Has("restarted") {
			b.Epoch++
		} else if c.Has("gone") {
			b = nil
		}
		d.brokers[int32(c.Number(0))] = b
		d.settle("", l.tick(d.now, eligible))
	case "tick":
		d.look("", c.Number(0))
	case "run":
		for millis := int64(250); millis <= c.Number(0); millis += 250 {
			for _, id := range c.IDs(c.Words[1:]...) {
				d.contacts.Add(id)
			}
			d.look(fmt.Sprintf("%dms later: ", millis), 250)
		}
	case "connected":
		connected := c.IDs(c.Words...)
		d.contacts.Send = func(id int32, done func(bool)) { done(slices.Contains(connected, id)) }
	case "low-start":
		d.events.Add("%d", l.lowWatermark(c.Number(0), func(id int32) bool {
			return slices.Contains(c.IDs(c.Words[1:]...), id)
		}))
	case "show":
		d.events.Add("high watermark %d, behind %t, unsynced %t, lags %v", l.highWatermark,
			l.highWatermarkUncertain(), l.unsynced(), d.p.FollowerLags())
	default:
		d.t.Fatalf("unknown command %q", line)
	}
	return d.events.Take()
}

func (d *leaderDriver) look(prefix string, after int64) {
	d.now += after
	d.p.leader.checkContacts(d.now, &d.contacts)
	d.settle(prefix, d.p.leader.tick(d.now, d.host.eligible))
}

// settle shows what an input has committed, and the change of the ISR that is due.
func (d *leaderDriver) settle(prefix string, readable int64) {
	l := &d.p.leader
	if l.highWatermark != d.shown || readable != 0 {
		d.shown = l.highWatermark
		d.events.Add("%shigh watermark %d, %d bytes to read", prefix, d.shown, readable)
	}
	if !l.propose() {
		return
	}
	a, ok := l.take()
	expect.RequireEqual(d.t, "ok of take after propose", ok, true)
	expect.RequireEqual(d.t, "leader epoch of the proposed change", a.LeaderEpoch, d.info.LeaderEpoch)
	expect.RequireEqual(d.t, "partition epoch of the proposed change", a.PartitionEpoch, d.info.PartitionEpoch)

	text := "asks for ISR"
	for _, m := range a.ISR {
		if text += fmt.Sprint(" ", m.BrokerID); m.BrokerEpoch >= 0 {
			text += fmt.Sprintf("(epoch %d)", m.BrokerEpoch)
		}
	}
	if a.Recovered {
		text += ", has recovered"
	}
	d.events.Add("%s%s", prefix, text)
}

func TestLeader_never_lets_the_high_watermark_fall_nor_bytes_get_lost(t *testing.T) {
	alone, all := []int32{1}, func(int32, int64) bool { return true }
	rapid.Check(t, func(t *rapid.T) {
		l := &leader{self: 1, lagMillis: 100, fsync: rapid.Bool().Draw(t, "fsync")}
		l.lead(1000, &metadata.PartitionInfo{Leader: 1, LeaderEpoch: 3, PartitionEpoch: 7, Replicas: []int32{1, 2, 3},
			ISR: alone}, rapid.IntRange(1, 3).Draw(t, "min ISR"), 0, 0, 0, all)
		var in, out, end int64
		epoch := int32(7)
		for range rapid.IntRange(1, 50).Draw(t, "steps") {
			before := l.highWatermark
			switch rapid.IntRange(0, 4).Draw(t, "step") {
			case 0:
				end++
				in += 7
				out += l.appended(end, 7)
			case 1:
				out += l.synced(rapid.Int64Range(0, end).Draw(t, "durable"))
			case 2:
				epoch++
				isr := [][]int32{{1}, {1, 2}, {1, 2, 3}}[rapid.IntRange(0, 2).Draw(t, "isr")]
				out += l.updateMetadata(&metadata.PartitionInfo{Leader: 1, LeaderEpoch: 3, PartitionEpoch: epoch,
					Replicas: []int32{1, 2, 3}, ISR: isr}, l.minISR, all)
			case 3:
				out += l.fetched(l.nowMillis+rapid.Int64Range(0, 60).Draw(t, "millis"), rapid.Int32Range(2, 3).Draw(t, "id"), 1,
					rapid.Int64Range(0, end).Draw(t, "offset"), 0, all)
			case 4:
				out += l.tick(l.nowMillis+rapid.Int64Range(0, 60).Draw(t, "millis"), all)
				l.propose()
			}
			if l.highWatermark < before || l.highWatermark > l.end {
				t.Fatalf("high watermark: got %d, want %d (the previous one) to %d (the log end)", l.highWatermark, before, l.end)
			}
		}

		out += l.updateMetadata(&metadata.PartitionInfo{Leader: 1, LeaderEpoch: 3, PartitionEpoch: epoch + 1, Replicas: alone,
			ISR: alone}, 1, all)
		out += l.synced(end)
		expect.Equal(t, "bytes reported as readable", out, in)
		expect.Equal(t, "high watermark once all is committed", l.highWatermark, end)
		expect.Equal(t, "unread appends once all is committed", len(l.unread), 0)
	})
}

func TestCommitWaitersStayInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var l commitWaiters
		in := map[*commitWaiter]bool{}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 2).Draw(t, "step") {
			case 0:
				w := &commitWaiter{offset: rapid.Int64Range(0, 20).Draw(t, "offset")}
				l.add(w)
				in[w] = true
			case 1:
				for w := range in {
					expect.RequireEqual(t, "first remove of a waiter", l.remove(w), true)
					expect.RequireEqual(t, "second remove of a waiter", l.remove(w), false)
					delete(in, w)
					break
				}
			case 2:
				hw := rapid.Int64Range(0, 20).Draw(t, "hw")
				for _, w := range l.take(nil, hw) {
					if !in[w] || w.offset >= hw {
						t.Fatalf("take at %d: got a waiter for %d (listed: %v), want only listed ones below it", hw, w.offset, in[w])
					}
					delete(in, w)
				}
				for w := range in {
					if w.offset < hw {
						t.Fatalf("after take at %d: got a waiter for %d, want none below it", hw, w.offset)
					}
				}
			}

			n := 0
			for w, last := l.first, int64(-1); w != nil; w = w.next {
				if w.offset < last || !in[w] {
					t.Fatalf("waiter %d: got offset %d (listed: %v), want a listed one from %d on", n, w.offset, in[w], last)
				}
				last = w.offset
				n++
			}
			expect.RequireEqual(t, "waiters in the list", n, len(in))
		}
	})
}
