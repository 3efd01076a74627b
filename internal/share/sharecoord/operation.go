package sharecoord

import (
	"github.com/twmb/franz-go/pkg/kerr"
)

// Kind is what an operation does with a share partition.
type Kind int8

const (
	// Initialize begins or resets what a group has of a partition.
	Initialize Kind = iota
	// Read is what the partition's new leader does first: from then on, earlier leaders can't write.
	Read
	// Write adds to the state.
	Write
	// Delete deletes the share partition.
	Delete
	// Summarize returns the group's progress.
	Summarize
)

// Operation is a request about one share partition. Each Kind uses only some of the fields.
type Operation struct {
	Kind Kind
	Key  Key
	// StateEpoch rises with each Initialize. A Write under an earlier one is fenced. Initialize, Write.
	StateEpoch int32
	// LeaderEpoch is that of the topic's partition. A Read or Write of an earlier leader is fenced.
	LeaderEpoch int32
	// StartOffset is the first record that the group hasn't finished; -1 if that isn't known yet, or doesn't change.
	// Initialize, Write.
	StartOffset int64
	// CompleteCount is how many records at or after the start offset are finished; -1 if unknown. Write.
	CompleteCount int32
	Batches       []Batch // Write
	// Done is called exactly once, with no lock held. The response is for everybody to keep.
	Done func(Answer)
}

// Answer is the outcome of an Operation. The fields after Message are set by Read and Summarize.
type Answer struct {
	// Code is a Kafka error code. Message goes with it.
	Code    int16
	Message string

	StateEpoch, LeaderEpoch int32
	StartOffset             int64
	CompleteCount           int32
	Batches                 []Batch // Read
}

func refusal(e *kerr.Error, message string) Answer { return Answer{Code: e.Code, Message: message} }

// failed is the response for an operation whose outcome is an error of the coordinator. In Kafka, the name of the
// operation precedes the error's own text.
func (k Kind) failed(code int16) Answer {
	var doing string
	switch k {
	case Initialize:
		doing = "Unable to initialize share group state: "
	case Read:
		doing = "Unable to read share group state: "
	case Write:
		doing = "Unable to write share group state: "
	case Delete:
		doing = "Unable to delete share group state: "
	case Summarize:
		doing = "Unable to read share group state summary: "
	}
	return Answer{Code: code, Message: doing + kerr.TypedErrorForCode(code).Description}
}
