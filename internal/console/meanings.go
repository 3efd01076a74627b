package console

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/control/message"
)

// errorWords is one of Kafka's errors, for people.
type errorWords struct {
	Name    string `json:"name"`
	Meaning string `json:"meaning"`
	// Retriable says that clients try again by themselves.
	Retriable bool `json:"retriable"`
}

func explain(name string) errorWords {
	code, _ := message.ErrorCode(name)
	return errorWords{name, meaning(code), code != 0 && kerr.TypedErrorForCode(code).Retriable}
}

// meaning says what an error means: in our words for those that people meet often, else in Kafka's.
func meaning(code int16) string {
	switch e := kerr.TypedErrorForCode(code); e {
	case nil:
		return "No error."
	case kerr.OffsetOutOfRange:
		return "The partition doesn't have this offset: its records were deleted, or the topic was made anew. " +
			"The consumer goes on as auto.offset.reset says."
	case kerr.UnknownTopicOrPartition:
		return "There is no such topic or partition. Check the name, or create the topic."
	case kerr.UnknownTopicID:
		return "The topic that the client knows was deleted. One with the same name is another topic."
	case kerr.NotLeaderForPartition:
		return "This broker doesn't lead the partition. The client has to ask which one does."
	case kerr.MessageTooLarge:
		return "The batch is larger than the topic's max.message.bytes."
	case kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable:
		return "The broker that keeps this group or transaction isn't ready yet. That is usual after a start."
	case kerr.NotCoordinator:
		return "Another broker keeps this group or transaction. The client has to ask which one."
	case kerr.NotEnoughReplicas:
		return "Fewer replicas are in sync than min.insync.replicas, so nothing was written."
	case kerr.IllegalGeneration:
		return "The group has rebalanced since this member last joined. Its partitions may be another's now."
	case kerr.UnknownMemberID:
		return "The group doesn't know this member any more: its session timed out, or it was evicted. It has to join again."
	case kerr.RebalanceInProgress:
		return "A member has come or gone, and all have to join again. If it keeps happening, look for a consumer that " +
			"takes longer than max.poll.interval.ms."
	case kerr.MemberIDRequired:
		return "The usual first step of joining a group: the client gets an id, and asks again with it."
	case kerr.InconsistentGroupProtocol:
		return "This member has no assignor in common with the others, or the group is of another kind."
	case kerr.FencedInstanceID:
		return "Another consumer with the same group.instance.id has taken this one's place."
	case kerr.NonEmptyGroup:
		return "The group has members. Stop its clients first."
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch:
		return "A newer producer has the same transactional.id, or the transaction has timed out."
	case kerr.OutOfOrderSequenceNumber:
		return "The batch doesn't continue the producer's last one: one before it is missing."
	case kerr.PolicyViolation:
		return "The topic's settings don't allow this. Records can only be deleted where cleanup.policy has delete."
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed:
		return "No access control list lets this user do that."
	default:
		return e.Description
	}
}
