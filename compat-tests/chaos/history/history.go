// Package history records what clients saw of a broker, and checks the rules that must hold whichever processes were
// killed meanwhile.
//
// A History is filled while clients run, and checked at the end. Every written record has a value of its own (Value),
// which names its transaction, so that readers know who wrote it. The history has three readings: what a read_committed
// consumer saw during the test (Seen), and at the end, when no transaction is open, everything with read_committed
// (Committed) and with read_uncommitted (All). Check compares them with the responses that the writers received.
// Register is the history of a committed offset.
//
// A request whose response was lost may have succeeded or failed. So a transaction whose commit got no response may be
// visible or not, but never in part. If its client never requested the commit, none of its records may be visible.
package history

import (
	"fmt"
	"strconv"
	"strings"
)

// Partition is a partition of a topic.
type Partition struct {
	Topic     string
	Partition int32
}

// String is how the copy of a record names the partition that it comes from.
func (p Partition) String() string { return p.Topic + "/" + strconv.Itoa(int(p.Partition)) }

// Position is a place in a log.
type Position struct {
	Partition
	Offset int64
}

// String is the payload of the copy of the record at this position.
func (p Position) String() string {
	return p.Partition.String() + "/" + strconv.FormatInt(p.Offset, 10)
}

// Record is a record that was read.
type Record struct {
	Position
	Value string
}

// Write is a record that a transaction sent.
type Write struct {
	Partition
	Value  string
	Offset int64 // where it was acknowledged, -1 if it wasn't
}

// Ending is how a transaction ended, as far as its client knows.
type Ending int

// The endings. With Committing, the commit was requested but got no response, so the transaction may be committed or
// not.
const (
	Open Ending = iota // neither a commit nor an abort was requested
	Aborting
	Aborted
	Committing
	Committed
)

// mayCommit reports whether the transaction's writes may be visible.
func (e Ending) mayCommit() bool { return e >= Committing }

// Transaction is one transaction of one instance of a transactional id.
type Transaction struct {
	ID       string // the transactional id
	Instance int    // the later instance of an id has the higher number and fences the earlier ones
	Number   int    // rises within an instance
	Writes   []Write
	End      Ending
}

// Value returns the value of a transaction's n-th record.
func Value(id string, instance, number, n int, payload string) string {
	return fmt.Sprintf("%s %d %d %d %s", id, instance, number, n, payload)
}

// payload returns the payload of a result of Value.
func payload(value string) string {
	parts := strings.SplitN(value, " ", 5)
	return parts[len(parts)-1]
}

// Ends are the end offsets of a partition at one moment. The last stable offset was requested first.
type Ends struct {
	Partition
	LastStable    int64
	HighWatermark int64
}

// Copy is a group whose members consume one topic and produce each record to another in transactions, with the offsets
// in them.
type Copy struct {
	From, To string
	Offsets  map[int32]int64 // committed offsets of the group when all was read
	Done     bool            // the group had the time to copy everything
}

// History is everything that clients wrote and saw.
type History struct {
	Transactions []*Transaction
	Seen         []Record // in the order of its partition
	Committed    []Record
	All          []Record
	Ends         []Ends // in request order; each partition's last one is from after the run
	Copies       []Copy
}
