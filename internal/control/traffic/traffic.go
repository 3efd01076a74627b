// Package traffic describes what consumers and producers do, independently of request versions: the records that a
// fetch delivers, the offsets that a member commits, and who owns which partition. Scenarios and warnings are decided
// on these descriptions. No result refers to the memory of a request or response.
package traffic

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/aborts"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
)

// Partition is a partition of a topic.
type Partition struct {
	Topic string
	Index int32
}

func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// Compare orders partitions by topic and index.
func Compare(a, b Partition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// Offsets holds an offset for each partition.
type Offsets map[Partition]int64

// Topic is a topic's metadata. The zero Topic doesn't exist.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
}

// Topics looks up a topic by its name or, if the name is empty, by its ID. It takes no locks.
type Topics func(name string, id [16]byte) Topic

// Partition returns a partition of a request or response. A topic that doesn't exist gets an empty name.
func (t Topics) Partition(name string, id [16]byte, index int32) Partition {
	return Partition{Topic: t(name, id).Name, Index: index}
}

// Positions returns the offsets that a fetch names. An incremental fetch names only those that have changed.
func Positions(req *kmsg.FetchRequest, topics Topics) Offsets {
	positions := Offsets{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			positions[topics.Partition(t.Topic, t.TopicID, p.Partition)] = p.FetchOffset
		}
	}
	return positions
}

// Delivery is the records of one partition in a fetch response. It doesn't cover transaction markers, or the aborted
// records that a read_committed consumer discards.
type Delivery struct {
	Partition
	// First is the base offset of the first batch, and Next is the offset after the last record.
	First, Next int64
	// Transactional holds the base offsets of the transactional batches.
	Transactional []int64
}

// Deliveries lists the records of a fetch response. It reads them into memory.
func Deliveries(a *wire.Completion, topics Topics) (all []Delivery) {
	outline, _ := a.Outline(math.MaxInt64) // a response that can't be read delivers nothing
	resp, ok := outline.(*kmsg.FetchResponse)
	if !ok {
		return nil
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if d, found := delivery(p); found {
				d.Partition = topics.Partition(t.Topic, t.TopicID, p.Partition)
				all = append(all, d)
			}
		}
	}
	return all
}

func delivery(p *kmsg.FetchResponseTopicPartition) (d Delivery, found bool) {
	transactions := aborts.In(p)
	for h := range batch.EachHeader(p.RecordBatches) {
		if h.IsControl() {
			transactions.PassMarker(h.ProducerID, h.BaseOffset)
			continue
		}
		if h.IsTransactional() {
			if transactions.IsAborted(h.ProducerID, h.LastOffset()) {
				continue
			}
			d.Transactional = append(d.Transactional, h.BaseOffset)
		}
		if !found {
			d.First = h.BaseOffset
			found = true
		}
		d.Next = h.NextOffset()
	}
	return d, found
}

// Commit is an offset commit, with or without a transaction.
type Commit struct {
	Group string
	// MemberID is empty if the client isn't a member of the group.
	MemberID      string
	Offsets       Offsets
	Transactional bool
}

// CommitOf describes an OffsetCommit or TxnOffsetCommit request.
func CommitOf(req kmsg.Request, topics Topics) Commit {
	c := Commit{Offsets: Offsets{}}
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest:
		c.Group, c.MemberID = req.Group, req.MemberID
	case *kmsg.TxnOffsetCommitRequest:
		c.Group, c.MemberID = req.Group, req.MemberID
		c.Transactional = true
	}
	EachCommitted(req, topics, func(p Partition, offset *int64) { c.Offsets[p] = *offset })
	return c
}

// EachCommitted calls f for each partition of an OffsetCommit or TxnOffsetCommit request. f may change the offset.
func EachCommitted(req kmsg.Request, topics Topics, f func(p Partition, offset *int64)) {
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest:
		for _, t := range req.Topics {
			for i, p := range t.Partitions {
				f(topics.Partition(t.Topic, t.TopicID, p.Partition), &t.Partitions[i].Offset)
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		for _, t := range req.Topics {
			for i, p := range t.Partitions {
				f(topics.Partition(t.Topic, t.TopicID, p.Partition), &t.Partitions[i].Offset)
			}
		}
	}
}
