package native

import (
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/text"
)

// anyPartition is the partition of an input record that names none.
const anyPartition = -1

// inputPartitions keeps or ignores the partitions that the records of produce --json name.
type inputPartitions struct {
	keep bool
	// hasIgnored is set once the user has been told that partitions are ignored.
	hasIgnored bool
	// available is the topic's number of partitions, or 0 until the client has learned it.
	available atomic.Int32
}

// options returns the client options that send each record to the partition that it names, if those are kept.
func (p *inputPartitions) options() []kgo.Opt {
	if !p.keep {
		return nil
	}
	return []kgo.Opt{kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(p.partitionerOf))}
}

func (p *inputPartitions) partitionerOf(topic string) func(*kgo.Record, int) int {
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	inTurn := kgo.RoundRobinPartitioner().ForTopic(topic)
	return func(r *kgo.Record, available int) int {
		p.available.Store(int32(available))
		switch {
		case r.Partition != anyPartition:
			return int(r.Partition)
		case r.Key != nil:
			return byKey.Partition(r, available)
		}
		return inTurn.Partition(r, available)
	}
}

// check is called before a record is produced. It says once that partitions are ignored, if they are.
func (p *inputPartitions) check(s *Session, r *kgo.Record) {
	if p.keep || p.hasIgnored || r.Partition == anyPartition {
		return
	}
	p.hasIgnored = true
	s.notice("Ignoring the partitions in the input: each record's key chooses its partition. " +
		"Pass --keep-partitions to keep them.")
}

// explain returns the error of a record that has failed, or a clearer one if its partition doesn't exist.
func (p *inputPartitions) explain(r *kgo.Record, err error) error {
	available := p.available.Load()
	if available == 0 || r.Partition < available {
		return err
	}
	return fmt.Errorf("topic %s has no partition %d, because it has %s. Add partitions, or omit --keep-partitions",
		r.Topic, r.Partition, text.Counted(int(available), "partition"))
}
