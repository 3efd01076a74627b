package sharecoord

import (
	"github.com/twmb/franz-go/pkg/kerr"
)

// Kind is the type of an operation on a share partition.
type Kind int8

const (
	// Initialize creates or resets a share partition.
	Initialize Kind = iota
	// Read returns the state to a new partition leader, and fences earlier leaders.
	Read
	// Write updates the state.
	Write
	// Delete deletes the share partition.
	Delete
	// Summarize returns the group's progress.
	Summarize
	// reload is the Router's second step of an Initialize. It goes to the leader of the topic partition.
	reload
)

// Operation is a request for one share partition. Each Kind uses only some of the fields.
type Operation struct {
	Kind Kind
	Key  Key
	// StateEpoch increases with each Initialize. A Write with an older epoch is fenced. Used by Initialize and Write.
	StateEpoch int32
	// LeaderEpoch is the leader epoch of the topic partition. A Read or Write with an older epoch is fenced.
	LeaderEpoch int32
	// StartOffset is the offset of the first record that the group hasn't completed, or -1 if it is unknown or unchanged.
	// Used by Initialize and Write.
	StartOffset int64
	// CompleteCount is the number of completed records at or after the start offset, or -1 if unknown. Used by Write.
	CompleteCount int32
	Batches       []Batch // used by Write
	// Done is called exactly once, with no lock held. The callback may retain the result.
	Done func(Result)
}

// Result is the outcome of an Operation. The fields after Message are set by Read and Summarize.
type Result struct {
	// Code is a Kafka error code, and Message the corresponding error message.
	Code    int16
	Message string

	StateEpoch, LeaderEpoch int32
	StartOffset             int64
	CompleteCount           int32
	Batches                 []Batch // set by Read
}

func errorResult(e *kerr.Error, message string) Result { return Result{Code: e.Code, Message: message} }

// failed returns the result of an operation that failed with a coordinator error. As in Kafka, the error message is
// prefixed with a description of the operation.
func (k Kind) failed(code int16) Result {
	var prefix string
	switch k {
	case Initialize:
		prefix = "Unable to initialize share group state: "
	case Read:
		prefix = "Unable to read share group state: "
	case Write:
		prefix = "Unable to write share group state: "
	case Delete:
		prefix = "Unable to delete share group state: "
	case Summarize:
		prefix = "Unable to read share group state summary: "
	}
	return Result{Code: code, Message: prefix + kerr.TypedErrorForCode(code).Description}
}
