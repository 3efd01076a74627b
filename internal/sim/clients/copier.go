package clients

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// copyOf returns the copied form of a value. Each attempt produces a different one.
func copyOf(value, attempt string) string { return value + " by " + attempt }

// Original returns the value that a copy was made from.
func Original(copied string) string {
	value, _, _ := strings.Cut(copied, " by ")
	return value
}

// copier is one instance of an application that copies records, and commits its offsets in the same transactions
// (KIP-447).
type copier struct {
	member
	producer *transactional
	to       []storage.TopicPartition
	assigned []storage.TopicPartition
	// suspended is set while its process is paused.
	suspended bool
	positions map[storage.TopicPartition]int64
	// consumerProtocol is set unless it uses the classic protocol. owned is its assignment as its heartbeats report it.
	consumerProtocol bool
	owned            []kmsg.ConsumerGroupHeartbeatRequestTopic
}

// Copier copies records to the partitions to. It reads the partitions of one topic that its group assigns to it.
func Copier(t *Task, group string, from Topic, to []storage.TopicPartition, v2 bool, timeoutMillis int64) {
	newCopier(t, group, from, to, v2, timeoutMillis).live()
}

func newCopier(t *Task, group string, from Topic, to []storage.TopicPartition, v2 bool, timeoutMillis int64) *copier {
	c := newClient(t, t.w.Timeout)
	return &copier{
		member: member{Client: c, group: group, topic: from}, to: to, positions: map[storage.TopicPartition]int64{},
		producer: newTransactional(c, t.Name, v2, int32(timeoutMillis)),
	}
}

func (x *copier) live() {
	for x.run() {
		x.sleep(x.w.Between(0, 100*millisecond))
	}
}

// run copies for as long as one membership in the group lasts. It reports whether to continue with another one.
func (x *copier) run() bool {
	w := x.w
	if !x.enter() {
		return false
	}
	if !x.consumerProtocol {
		defer x.beat()()
	}
	for !x.producer.ready {
		if w.Over {
			return false
		}
		x.producer.initialize(noProducer)
	}
	clear(x.positions)
	for _, tp := range x.assigned {
		for {
			if w.Over {
				return false
			}
			if offset, ok := readOffset(x.Client, x.group, tp, true); ok {
				x.positions[tp] = max(offset, 0)
				break
			}
			if !x.keepsAssignment() {
				return true
			}
			x.sleep(w.Between(20*millisecond, 200*millisecond))
		}
	}
	for !w.Over {
		if !x.keepsAssignment() {
			return true
		}
		idle := true
		for _, tp := range x.assigned {
			reads, next, err := poll(x.Client, tp, x.positions[tp])
			if err != nil || next == x.positions[tp] {
				continue
			}
			w.History.Reads = append(w.History.Reads, reads...)
			idle = false
			if !x.copy(tp, reads, next) {
				return true
			}
		}
		if idle {
			x.sleep(w.Between(20*millisecond, 300*millisecond))
		}
	}
	return false
}

// keepsAssignment sends a heartbeat, and reports whether the instance may continue from its positions.
func (x *copier) keepsAssignment() bool {
	if x.consumerProtocol {
		return x.reconcile()
	}
	code, _ := x.heartbeat()
	return code == 0
}

// enter joins the group, repeatedly until the instance has an assignment. It returns false if the run is over.
func (x *copier) enter() bool {
	w := x.w
	if x.consumerProtocol {
		for !w.Over && !x.reconcile() {
			x.sleep(w.Between(10*millisecond, 200*millisecond))
		}
		return !w.Over
	}
	for !w.Over {
		partitions, _, code := x.rejoin(nil)
		if code != 0 {
			if !mayKeepID(code) {
				x.id = ""
			}
			x.sleep(w.Between(10*millisecond, 200*millisecond))
			continue
		}
		x.assigned = nil
		for _, p := range partitions {
			x.assigned = append(x.assigned, storage.TopicPartition{Topic: x.topic.Name, Partition: p})
		}
		if !w.hasMemberEpochs {
			w.History.Generations = append(w.History.Generations,
				history.Generation{Group: x.group, Member: x.id, Generation: x.epoch, At: w.Now})
		}
		w.Note("%s is in generation %d with %v", x.Name, x.epoch, x.assigned)
		w.Count.Rebalances++
		return true
	}
	return false
}

// beat sends heartbeats in the background until stop is called, as real consumers do. Their responses are ignored: the
// next request that the instance waits for gets the same error.
func (x *copier) beat() (stop func()) {
	w, stopped := x.w, false
	var next func()
	next = func() {
		if stopped || x.Done {
			return
		}
		w.After(sessionMillis*millisecond/3, "beat", next)
		if cn := x.connection(To{Group: x.group}); cn != nil && !x.suspended {
			cn.Send(x.newHeartbeat(), x.Timeout, func([]byte, error) {})
		}
	}
	next()
	return func() { stopped = true }
}

// suspend pauses the process for d µs.
func (x *copier) suspend(d int64) {
	x.suspended = true
	x.sleep(d)
	x.suspended = false
}

// copy copies the given records in one transaction. It reports whether the membership can continue.
func (x *copier) copy(tp storage.TopicPartition, reads []history.Read, next int64) bool {
	w, p := x.w, x.producer
	t := p.begin()
	ok := true
	for i, r := range reads {
		attempt := fmt.Sprintf("%s/%d", x.Name, p.number)
		if slices.ContainsFunc(reads[:i], func(earlier history.Read) bool { return earlier.Value == r.Value }) {
			attempt += fmt.Sprint("/", i) // an expired producer has written it twice
		}
		if ok = p.write(t, x.to[w.Rand.IntN(len(x.to))], []string{r.Key}, []string{copyOf(r.Value, attempt)}); !ok {
			break
		}
	}
	if w.Chance(0.04) && !w.Healing {
		w.Note("%s is suspended", x.Name)
		x.suspend(w.Between(0, 4*second))
	}
	member := true
	if ok {
		ok, member = x.commitOffset(t, tp, next)
	}
	ok = ok && p.flush(10*second)
	switch {
	case !ok && p.failed != nil && fenced(p.failed):
		w.Count.Fenced++
		t.Outcome, t.End = history.Rejected, w.Now
		p.ready = false
		return false
	case w.Chance(0.03) && !w.Healing: // the new instance decides the outcome of a suspended instance's transaction
		x.suspend(w.Between(0, 2*second))
	}
	p.end(t, ok && w.Chance(0.93))
	if t.Outcome == history.Done {
		w.Count.Copied += len(reads)
		x.positions[tp] = next
		if p.v2 && w.Chance(0.2) {
			p.abortNothing()
		}
	}
	return member && p.ready && t.Outcome != history.Unknown
}

// commitOffset makes the offset part of the transaction.
func (x *copier) commitOffset(t *history.Transaction, tp storage.TopicPartition, offset int64) (ok, member bool) {
	w, p := x.w, x.producer
	if !p.join(OffsetsPartition, func() (int16, error) { return p.addOffsets(x.group) }) {
		return false, true
	}
	k := &history.Commit{Group: x.group, Partition: tp.String(), Offset: offset, Generation: x.epoch, Transaction: t,
		Begin: w.Now, End: history.Never}
	w.History.Commits = append(w.History.Commits, k)
	t.Commits = append(t.Commits, k)
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.TransactionalID, r.Group, r.Generation, r.MemberID = 4, p.id, x.group, x.epoch, x.id
	if p.v2 {
		r.Version = 5
	}
	r.ProducerID, r.ProducerEpoch = p.producer.ID, p.producer.Epoch
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic = tp.Topic
	rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	rp.Partition, rp.Offset = tp.Partition, offset
	rt.Partitions = append(rt.Partitions, rp)
	r.Topics = append(r.Topics, rt)
	for attempt := range 30 {
		code := kerr.RequestTimedOut.Code
		resp, err := call[*kmsg.TxnOffsetCommitResponse](x.Client, To{Group: x.group, promptly: !p.v2}, r)
		if err == nil {
			code = resp.Topics[0].Partitions[0].ErrorCode
		}
		switch {
		case retriableCode(code):
			x.sleep(w.Between(10*millisecond, 100*millisecond))
		case code == 0:
			k.Outcome, k.End = history.Done, w.Now
			return true, true
		default:
			e := kerr.ErrorForCode(code)
			w.Note("%s: TxnOffsetCommit: %v", x.Name, e)
			if attempt == 0 {
				k.Outcome = history.Rejected
			}
			switch code {
			case kerr.IllegalGeneration.Code, kerr.UnknownMemberID.Code, kerr.RebalanceInProgress.Code,
				kerr.FencedInstanceID.Code, kerr.StaleMemberEpoch.Code:
				if code != kerr.RebalanceInProgress.Code {
					x.id = ""
				}
				return false, false
			}
			p.failed = e
			return false, true
		}
	}
	return false, true
}
