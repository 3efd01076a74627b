package clients

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// reader is an instance of an application that reads topics in a group, and commits its position. It uses one of the
// group protocols, and may use another one after a restart.
type reader struct {
	member
	protocol protocol
	// has holds the partitions that the member believes it owns.
	has map[storage.TopicPartition]*held
}

// protocol is the group protocol that a reader uses.
type protocol interface {
	// step sends a heartbeat and acts on the response. It returns false if the reader is no longer in the group.
	step(r *reader) bool
	// leave leaves the group.
	leave(r *reader)
	// commitVersion is the version of OffsetCommit.
	commitVersion() int16
}

// held is a partition that a reader owns.
type held struct {
	*history.Holding
	// next is the offset to read next; -1 if the reader must fetch the committed offset.
	next      int64
	committed int64
}

// Readers starts members of a group that read a topic for as long as the run lasts, and a client that watches one of
// their committed offsets. In some runs they use one protocol, in others both.
func Readers(w *World, group string, topic Topic) {
	protocols := [][]string{{"consumer"}, {"classic"}, {"classic", "consumer"}, {"classic", "consumer"}}[w.Rand.IntN(4)]
	w.Note("members use %v", protocols)
	for i := range 2 + w.Rand.IntN(4) {
		w.Spawn(fmt.Sprintf("reader-%d", i), func(t *Task) {
			read(t, group, topic, func() protocol {
				if protocols[w.Rand.IntN(len(protocols))] == "classic" {
					return classicProtocol{}
				}
				return &consumerProtocol{}
			})
		})
	}
	w.Spawn("watcher", func(t *Task) { Committer(t, group, storage.TopicPartition{Topic: topic.Name}, false) })
}

// read runs one reader incarnation after another. Each uses a protocol from next.
func read(t *Task, group string, topic Topic, next func() protocol) {
	w := t.w
	c := newClient(t, w.Timeout)
	if w.readers == nil {
		w.readers = map[string]*reader{}
	}
	var instance *string
	if w.Chance(0.3) {
		instance = &t.Name
	}
	for life := 0; !w.Over; life++ {
		r := &reader{member: member{Client: c, group: group, topic: topic, instance: instance}, protocol: next(),
			has: map[storage.TopicPartition]*held{}}
		// Members choose their own ID, except with the classic protocol, where the coordinator assigns it.
		if r.protocol != (classicProtocol{}) {
			r.id = fmt.Sprintf("%s-%d", t.Name, life)
			w.readers[r.id] = r
		}
		w.Note("%s lives as %q, %T, static %v", t.Name, r.id, r.protocol, instance != nil)
		r.live()
		r.drop()
		delete(w.readers, r.id)
		r.sleep(w.Between(0, 500*millisecond))
	}
}

// live participates in the group until the reader stops or the run ends.
func (r *reader) live() {
	w := r.w
	for !w.Over {
		if !r.protocol.step(r) {
			continue
		}
		for _, tp := range r.held() {
			r.read(tp)
		}
		switch {
		case w.Healing:
		case w.Chance(0.01):
			w.Note("%s vanishes", r.Name)
			return
		case w.Chance(0.02):
			r.leave()
			return
		}
		r.sleep(w.Between(20*millisecond, 300*millisecond))
	}
}

// held returns the partitions that the reader owns, in order.
func (r *reader) held() []storage.TopicPartition {
	return slices.SortedFunc(maps.Keys(r.has), comparePartitions)
}

func comparePartitions(a, b storage.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// numbers returns the numbers of the partitions that the reader owns, for a reader with only one topic.
func (r *reader) numbers() []int32 {
	var numbers []int32
	for _, tp := range r.held() {
		numbers = append(numbers, tp.Partition)
	}
	return numbers
}

// read reads from a partition, and commits sometimes.
func (r *reader) read(tp storage.TopicPartition) {
	w, h := r.w, r.has[tp]
	if h.next < 0 {
		offset, ok := readOffset(r.Client, r.group, tp, true)
		if !ok {
			return
		}
		h.next = max(offset, 0)
		h.committed = h.next
	}
	from := h.next
	if reads, next, err := poll(r.Client, tp, from); err == nil && next > from {
		w.History.Reads = append(w.History.Reads, reads...)
		w.History.Positions = append(w.History.Positions, history.Position{Consumer: r.Name, Partition: tp.String(),
			Committed: true, From: from, Next: next})
		h.next = next
	}
	if h.next == h.committed {
		return
	}
	if !w.Healing && w.Chance(0.02) {
		w.Note("%s is suspended", r.Name)
		r.sleep(w.Between(0, 4*second))
	}
	if w.Healing || w.Chance(0.7) {
		r.commit(tp)
	}
}

// commit commits the reader's position in a partition.
func (r *reader) commit(tp storage.TopicPartition) {
	w, h := r.w, r.has[tp]
	k := &history.Commit{Group: r.group, Partition: tp.String(), Offset: h.next, Generation: -1, Begin: w.Now,
		End: history.Never}
	w.History.Commits = append(w.History.Commits, k)
	req := commitRequest(r.group, tp, h.next, r.epoch, r.id)
	req.Version = r.protocol.commitVersion()
	for attempt := range 10 {
		begin := w.Now
		code, err := r.commitOffset(req)
		switch {
		case err != nil || retriableCode(code):
			r.sleep(w.Between(10*millisecond, 100*millisecond))
			continue
		case code == 0:
			k.Outcome, k.End = history.Done, w.Now
			h.Confirmed, h.committed = max(h.Confirmed, begin), h.next
		case attempt == 0:
			k.Outcome = history.Rejected
		}
		return
	}
}

// take applies the member's new assignment, and revokes all other partitions. It reports whether it revoked any.
func (r *reader) take(partitions []storage.TopicPartition) (gaveUp bool) {
	w := r.w
	for _, tp := range r.held() {
		if !slices.Contains(partitions, tp) {
			if r.has[tp].next >= 0 && w.Chance(0.8) {
				r.commit(tp)
			}
			r.release(tp)
			gaveUp = true
		}
	}
	for _, tp := range partitions {
		if r.has[tp] != nil {
			continue
		}
		w.Note("%s has %v in epoch %d", r.Name, tp, r.epoch)
		h := &history.Holding{Group: r.group, Partition: tp.String(), Member: r.Name, Epoch: r.epoch, From: w.Now,
			Until: history.Never, Confirmed: -1}
		w.History.Holdings = append(w.History.Holdings, h)
		r.has[tp] = &held{Holding: h, next: -1}
	}
	return gaveUp
}

// takeNumbers is like take, for partitions of the reader's only topic.
func (r *reader) takeNumbers(numbers []int32) (gaveUp bool) {
	var partitions []storage.TopicPartition
	for _, n := range numbers {
		partitions = append(partitions, storage.TopicPartition{Topic: r.topic.Name, Partition: n})
	}
	return r.take(partitions)
}

func (r *reader) release(tp storage.TopicPartition) {
	r.has[tp].Until = r.w.Now
	delete(r.has, tp)
}

// drop clears all partitions, because the member has left the group.
func (r *reader) drop() {
	for _, tp := range r.held() {
		r.release(tp)
	}
}

// confirmed records that the coordinator treated a request sent at begin as coming from the owner of the member's
// partitions.
func (r *reader) confirmed(begin int64) {
	for _, h := range r.has {
		h.Confirmed = max(h.Confirmed, begin)
	}
}

// leave leaves the group gracefully.
func (r *reader) leave() {
	for _, tp := range r.held() {
		if r.has[tp].next >= 0 {
			r.commit(tp)
		}
	}
	r.drop()
	r.w.Note("%s leaves", r.Name)
	r.protocol.leave(r)
}

// out records that the member is no longer in the group. It rejoins after a delay.
func (r *reader) out(code int16) {
	r.w.Note("%s: %v", r.Name, kerr.ErrorForCode(code))
	r.drop()
	r.epoch = 0
	r.sleep(r.w.Between(10*millisecond, 200*millisecond))
}

// leavingEpoch returns the epoch with which a member of a modern group leaves. A static one may be back soon.
func (r *reader) leavingEpoch() int32 {
	if r.instance != nil && r.w.Chance(0.7) {
		return -2
	}
	return -1
}
