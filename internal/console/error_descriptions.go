package console

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/control/message"
)

// errorDescription describes a Kafka error for display.
type errorDescription struct {
	Name    string `json:"name"`
	Meaning string `json:"meaning"`
	// Retriable is set if clients retry automatically.
	Retriable bool `json:"retriable"`
}

func explain(name string) errorDescription {
	code, _ := message.ErrorCode(name)
	return errorDescription{name, errorMeaning(code), code != 0 && kerr.TypedErrorForCode(code).Retriable}
}

// errorMeaning returns an explanation of an error code: the console's own text for common errors, or else Kafka's
// description.
func errorMeaning(code int16) string {
	switch e := kerr.TypedErrorForCode(code); e {
	case nil:
		return "No error."
	case kerr.OffsetOutOfRange:
		return "The offset is out of range: its records were deleted, or the topic was re-created. " +
			"The consumer continues according to auto.offset.reset."
	case kerr.UnknownTopicOrPartition:
		return "There is no such topic or partition. Check the name, or create the topic."
	case kerr.UnknownTopicID:
		return "The topic with this ID was deleted. If it was re-created, the new topic has a different ID."
	case kerr.NotLeaderForPartition:
		return "This broker is not the partition's leader. The client must refresh its metadata."
	case kerr.MessageTooLarge:
		return "The batch is larger than the topic's max.message.bytes."
	case kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable:
		return "The group or transaction coordinator is not ready yet. This is normal after a broker starts."
	case kerr.NotCoordinator:
		return "Another broker coordinates this group or transaction. The client must find the coordinator again."
	case kerr.NotEnoughReplicas:
		return "Fewer replicas are in sync than min.insync.replicas, so nothing was written."
	case kerr.IllegalGeneration:
		return "The group has rebalanced since this member last joined. Its partitions may have been reassigned."
	case kerr.UnknownMemberID:
		return "The member is no longer in the group: its session timed out, or it was evicted. It must rejoin."
	case kerr.RebalanceInProgress:
		return "A member has joined or left, so all members must rejoin. If it keeps happening, look for a consumer that " +
			"takes longer than max.poll.interval.ms between polls."
	case kerr.MemberIDRequired:
		return "The normal first step of joining a group: the client receives a member ID and retries with it."
	case kerr.InconsistentGroupProtocol:
		return "This member has no assignor in common with the others, or the group uses a different protocol type."
	case kerr.FencedInstanceID:
		return "Another consumer with the same group.instance.id has replaced this one."
	case kerr.NonEmptyGroup:
		return "The group has members. Stop its clients first."
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch:
		return "A newer producer has the same transactional.id, or the transaction has timed out."
	case kerr.OutOfOrderSequenceNumber:
		return "The batch's sequence number does not follow the producer's last one: an earlier batch is missing."
	case kerr.PolicyViolation:
		return "A rule or limit forbids this operation. For example, a mirror topic is read-only, and records can only be " +
			"deleted if cleanup.policy includes delete."
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed:
		return "No ACL allows this operation for this user."
	default:
		return e.Description
	}
}
