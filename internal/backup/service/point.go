package service

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// maxHold is the maximum time for which one search for a consistent point delays EndTxn requests.
const maxHold = time.Second

var errBusy = errors.New("could not find transactionally consistent end offsets for the backup: the transaction " +
	"state changed during every attempt")

// step is the next action that a pointSearch requires.
type step int

const (
	// The first four steps read end offsets. The package comment explains their order.
	readTransactions step = iota
	readGroups
	readOthers
	rereadTransactions
	// holdTransactions asks the transaction coordinators to delay EndTxn requests.
	holdTransactions
	// backOff waits briefly, so that transactions that are already being committed or aborted can complete.
	backOff
	found
	gaveUp
)

// byLeader lists partitions by the broker that leads them.
type byLeader map[int32][]PartitionID

// pointSearch is the state machine that finds a consistent point. It does no I/O: the caller executes the current step
// and calls advance, until the step is one of the two final ones, found and gaveUp.
type pointSearch struct {
	step step
	// partitions holds the partitions to read in each of the first four steps.
	partitions [rereadTransactions + 1]byLeader
	leaderless []Extent

	// transactions holds the results of the current attempt's first step. others holds the results of the next two steps.
	transactions, others []Extent
	// holdEnds is the time at which the delay of EndTxn expires. It is zero during the first attempt, which does not delay
	// EndTxn.
	holdEnds time.Time
}

func newPointSearch(img *metadata.Image, r PointRequest) (*pointSearch, error) {
	transactions := byLeader{}
	s := &pointSearch{partitions: [...]byLeader{transactions, {}, {}, transactions}}
	for t := range img.Topics() {
		leaders := s.partitions[stepOf(t.Name)]
		for n, p := range t.Partitions {
			switch id := IDOf(t, n); {
			case p.Leader >= 0:
				leaders[p.Leader] = append(leaders[p.Leader], id)
			case r.SkipUnavailable:
				s.leaderless = append(s.leaderless, Extent{PartitionID: id, Unavailable: "the partition has no leader"})
			default:
				return nil, fmt.Errorf("%v has no leader", id)
			}
		}
	}
	return s, nil
}

func stepOf(topic string) step {
	switch topic {
	case metadata.TransactionStateTopic:
		return readTransactions
	case metadata.ConsumerOffsetsTopic, metadata.ShareGroupStateTopic:
		return readGroups
	}
	return readOthers
}

// advance completes the current step. extents is the step's result, if it reads offsets.
func (s *pointSearch) advance(extents []Extent, now time.Time) {
	switch s.step {
	case readTransactions:
		s.step, s.transactions = readGroups, extents
	case readGroups:
		s.step, s.others = readOthers, extents
	case readOthers:
		s.step, s.others = rereadTransactions, append(s.others, extents...)
	case rereadTransactions:
		s.step = s.afterAttempt(extents, now)
	case holdTransactions:
		s.step, s.holdEnds = readTransactions, now.Add(maxHold)
	case backOff:
		s.step = readTransactions
	}
}

func (s *pointSearch) afterAttempt(transactions []Extent, now time.Time) step {
	before := map[PartitionID]int64{}
	for _, e := range s.transactions {
		before[e.PartitionID] = e.End
	}
	switch {
	case !slices.ContainsFunc(transactions, func(e Extent) bool { return e.End != before[e.PartitionID] }):
		return found
	case s.holdEnds.IsZero():
		return holdTransactions
	case now.Before(s.holdEnds):
		return backOff
	}
	return gaveUp
}

// result returns the offset ranges of all partitions at the consistent point, once that point has been found.
func (s *pointSearch) result() []Extent { return slices.Concat(s.transactions, s.others, s.leaderless) }
