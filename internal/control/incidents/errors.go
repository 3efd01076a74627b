package incidents

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/logger"
)

// maxResponseErrors limits the distinct errors that are collected from one response, and so the memory that this takes.
const maxResponseErrors = 25

// Error is an error in a response.
type Error struct {
	ClientID  string
	API, Code int16
	// Injected is set if a fault or scenario has caused it.
	Injected bool

	// These say what the error is about, as far as that is known. TopicID is set only if Topic isn't.
	Group, Topic, TransactionalID string
	TopicID                       [16]byte
	// Partition is -1 if there is none. A Summary has it only for a missing partition of a topic that exists.
	Partition int32
}

// IsRoutine reports whether healthy clients get an error, whatever it is about.
func IsRoutine(api, code int16) bool {
	switch code {
	case kerr.MemberIDRequired.Code, kerr.RebalanceInProgress.Code, kerr.FencedLeaderEpoch.Code,
		kerr.TopicAlreadyExists.Code:
		return true
	case kerr.NotCoordinator.Code: // in a cluster, a client can reach a new coordinator before it knows of its role
		return true
	case kerr.FetchSessionIDNotFound.Code: // each reset ends the sessions of consumers that keep running
		return true
	case kerr.GroupIDNotFound.Code: // an admin client then describes the group as a classic one
		return api == int16(kmsg.ConsumerGroupDescribe)
	case kerr.UnknownMemberID.Code:
		return api != int16(kmsg.OffsetCommit) && api != int16(kmsg.TxnOffsetCommit)
	}
	return api == int16(kmsg.ApiVersions)
}

// isUnknownTopic reports whether the error says that a topic or partition doesn't exist, and nobody has injected it.
func (e Error) isUnknownTopic() bool {
	return !e.Injected && (e.Code == kerr.UnknownTopicOrPartition.Code || e.Code == kerr.UnknownTopicID.Code)
}

// Response collects the errors of one response. An error counts once for each topic, however many partitions have it.
type Response struct {
	// errors differ in more than Partition, which is the highest one that has the error.
	errors   []Error
	unlisted int
}

// Add adds an error.
func (r *Response) Add(e Error) {
	if e.Topic != "" {
		e.TopicID = [16]byte{}
	}
	for i, known := range slices.Backward(r.errors) { // the rows of a topic are adjacent
		known.Partition = e.Partition
		if known == e {
			r.errors[i].Partition = max(r.errors[i].Partition, e.Partition)
			return
		}
	}

	switch {
	case len(r.errors) < maxResponseErrors:
		r.errors = append(r.errors, e)
	case !e.isUnknownTopic(): // such a topic may exist by the time of the report
		r.unlisted++
	}
}

// NoteErrors counts the errors of a response. It doesn't retain their text.
func (l *List) NoteErrors(r Response) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errors.Unlisted += r.unlisted
	for _, e := range r.errors {
		counts := &l.unknownTopics
		if !e.isUnknownTopic() {
			counts, e.Partition = &l.errors, -1
		}
		if !counts.repeat(e, 1) { // a client that retries needs no copy of its text
			counts.add(e.withOwnText(), 1)
		}
	}
}

// withOwnText returns the error with truncated copies of the client's text.
func (e Error) withOwnText() Error {
	for _, text := range []*string{&e.ClientID, &e.Group, &e.Topic, &e.TransactionalID} {
		*text = logger.Untrusted(*text)
	}
	return e
}

// Topics looks up a cluster's topics.
type Topics struct {
	// Name returns the name of a topic that exists or was deleted, or "".
	Name func(id [16]byte) string
	// Partitions returns the number of a topic's partitions, or 0 if it doesn't exist.
	Partitions func(name string) int32
}

// resolveErrors replaces topic IDs with names, merges the errors that are then equal, and omits the unknown topics that
// exist by now. Injected errors come last, because the test knows about them.
func resolveErrors(topics Topics, errors, unknownTopics Counts[Error]) Counts[Error] {
	var natural, injected table[Error]
	for _, counted := range slices.Concat(errors.Entries, unknownTopics.Entries) {
		e := counted.Incident
		if e.Topic == "" && e.TopicID != [16]byte{} {
			e.Topic = topics.Name(e.TopicID)
		}
		if e.Topic != "" {
			e.TopicID = [16]byte{}
		}

		if e.isUnknownTopic() {
			partitions := topics.Partitions(e.Topic)
			if partitions > max(e.Partition, 0) {
				continue
			}
			if partitions == 0 {
				e.Partition = -1 // the whole topic is missing
			}
		}

		if e.Injected {
			injected.add(e, counted.Count)
		} else {
			natural.add(e, counted.Count)
		}
	}
	return Counts[Error]{Entries: append(natural.Entries, injected.Entries...),
		Unlisted: errors.Unlisted + unknownTopics.Unlisted + natural.Unlisted}
}
