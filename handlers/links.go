package handlers

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
)

// Links is what handlers need from cluster links (*clusterlink.Service). A cluster link mirrors topics from a source
// cluster, until they are promoted. A promotion ends the mirroring and makes them ordinary, writable topics of this
// cluster.
type Links interface {
	// Route reports whether a write to a topic must be forwarded to the source cluster. It returns an error if the write
	// is rejected. It may block until a promotion of the topic completes; the write itself can trigger that promotion.
	Route(ctx context.Context, topic string) (forward bool, err error)
	// Forward sends one batch per partition to the source cluster, after any earlier batches of the same client. It
	// doesn't retain the bytes, and calls done once for each batch, possibly before it returns.
	Forward(ctx context.Context, client any, partitions []storage.TopicPartition, batches [][]byte,
		done func(i int, info storage.AppendInfo, err error))
	// ClaimTopics starts mirroring each of the given topics that exists in a source cluster, and returns the remaining
	// names that may be used for local topics. If autoCreate is set, a link that forwards writes first creates the missing
	// topics in its source cluster.
	ClaimTopics(ctx context.Context, names []string, autoCreate bool) (free []string)
	// CreateAtSources creates those of the topics whose writes a link must forward in that link's source cluster, and
	// mirrors them. It returns their results, and the remaining topics.
	CreateAtSources(ctx context.Context, topics []metadata.NewTopic) ([]metadata.CreatedTopic, []metadata.NewTopic)
	// HoldsJoin reports whether a new member has to wait because its group is still migrating from a source cluster.
	HoldsJoin(group string) bool
	// RefreshOffsets copies the groups' current offsets from the source clusters, and reports whether the local offsets
	// are now up to date.
	RefreshOffsets(ctx context.Context, groups []string) (current bool)
	// BeforeCommit records that a client which isn't a member is about to commit a group's offsets for a topic, so that
	// the topic's link stops copying that group's offsets. It may block. After an error, the commit must be rejected.
	BeforeCommit(ctx context.Context, group, topic string) error
	// OffsetsCommitted reports a client's successful commit, so that a link doesn't replace those offsets if its source
	// gets a group of that name later. It doesn't block.
	OffsetsCommitted(group string, topics []string)
	// Promoting reports whether a promotion is in progress.
	Promoting() bool
}

func (h *Handlers) hasLinks() bool { return h.Links != nil && h.Metadata.Image().HasLinks() }

func (h *Handlers) holdsJoin(group string) bool { return h.hasLinks() && h.Links.HoldsJoin(group) }

// withoutLinkedTopics returns the topics that may be auto-created. A name that matches a cluster link's topic selection
// is reserved for that link.
func (h *Handlers) withoutLinkedTopics(topics []metadata.NewTopic) []metadata.NewTopic {
	if !h.hasLinks() {
		return topics
	}
	free := h.Links.ClaimTopics(h.Context, newTopicNames(topics), true)
	return slices.DeleteFunc(topics, func(t metadata.NewTopic) bool { return !slices.Contains(free, t.Name) })
}

// createThroughLinks returns the results of the topics that a link has created in its source cluster, and the topics
// to create here. Of these, it starts mirroring each that exists in a source cluster. Creating such a topic then fails
// because it already exists, as it would on the source.
func (h *Handlers) createThroughLinks(topics []metadata.NewTopic) ([]metadata.CreatedTopic, []metadata.NewTopic) {
	if !h.hasLinks() {
		return nil, topics
	}
	results, local := h.Links.CreateAtSources(h.Context, topics)
	h.Links.ClaimTopics(h.Context, newTopicNames(local), false)
	return results, local
}

func newTopicNames(topics []metadata.NewTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// rejoinIfMoved replaces GROUP_ID_NOT_FOUND with UNKNOWN_MEMBER_ID if there are cluster links. A member that has just
// switched over from the source cluster treats GROUP_ID_NOT_FOUND as fatal, but rejoins after UNKNOWN_MEMBER_ID.
func (h *Handlers) rejoinIfMoved(isMember bool, code int16) int16 {
	if code == kerr.GroupIDNotFound.Code && isMember && h.hasLinks() {
		return kerr.UnknownMemberID.Code
	}
	return code
}

var errOtherBroker = errors.New("the client expected another cluster or broker, and was told to bootstrap again")

// rejectApiVersions sends a response with an error. If there are cluster links, it closes the connection after
// REBOOTSTRAP_REQUIRED. A Java 4.4 consumer that has just switched over from the source cluster would otherwise wait
// forever for its coordinator's connection to become ready, because its rebootstrap closes only the other connections.
func (h *Handlers) rejectApiVersions(r *wire.Request, resp *kmsg.ApiVersionsResponse) {
	if resp.ErrorCode == kerr.RebootstrapRequired.Code && h.hasLinks() {
		r.ReplyAndClose(resp, errOtherBroker)
	} else {
		r.Reply(resp)
	}
}

// retriableDuringPromotion replaces the fatal error INVALID_PRODUCER_ID_MAPPING with a retriable one while a cluster
// link is being promoted. At that time, the transactional ID may not have been imported from the source cluster yet.
func (h *Handlers) retriableDuringPromotion(code int16) int16 {
	if code == kerr.InvalidProducerIDMapping.Code && h.hasLinks() && h.Links.Promoting() {
		return kerr.ConcurrentTransactions.Code
	}
	return code
}

// isFromLink reports whether a cluster link has sent a request. The console uses internal connections too.
func isFromLink(r *wire.Request) bool { return r.Internal() && r.ClientID == groups.LinkClientID }

// committedTopicName returns the name of a topic that a commit gives by name or by ID.
func (h *Handlers) committedTopicName(topic string, id [16]byte) string {
	if info := h.Metadata.Image().TopicByID(id); topic == "" && info != nil {
		return info.Name
	}
	return topic
}

// linksAdmitCommit notifies the cluster links of a commit by a client that isn't a member, and reports whether the
// commit may proceed. A member's commit counts only once it has succeeded, because a member that has just switched over
// from the source cluster sends one that is rejected, and still needs the source's final offsets.
func (h *Handlers) linksAdmitCommit(r *wire.Request, group, topic string, id [16]byte) bool {
	r.FlushResponses()
	return h.Links.BeforeCommit(h.Context, group, h.committedTopicName(topic, id)) == nil
}

// linkedCommit passes a client's offset commit to the coordinator, and notifies the cluster links of it.
func (h *Handlers) linkedCommit(r *wire.Request, req *kmsg.OffsetCommitRequest,
	reply func(*kmsg.OffsetCommitResponse)) {
	isMember := req.Generation >= 0
	for _, t := range req.Topics {
		if !isMember && !h.linksAdmitCommit(r, req.Group, t.Topic, t.TopicID) {
			resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
			resp.Topics = commitErrors(req.Topics, kerr.CoordinatorLoadInProgress)
			reply(resp)
			return
		}
	}
	h.Groups.OffsetCommit(groupCaller(r), req, func(resp *kmsg.OffsetCommitResponse) {
		var committed []string
		for _, t := range resp.Topics {
			succeeded := false
			for i, p := range t.Partitions {
				succeeded = succeeded || p.ErrorCode == 0
				t.Partitions[i].ErrorCode = h.rejoinIfMoved(isMember, p.ErrorCode)
			}
			if succeeded {
				committed = append(committed, h.committedTopicName(t.Topic, t.TopicID))
			}
		}
		h.Links.OffsetsCommitted(req.Group, committed)
		reply(resp)
	})
}

// linkedTxnCommit is linkedCommit for a transaction's offsets.
func (h *Handlers) linkedTxnCommit(r *wire.Request, req *kmsg.TxnOffsetCommitRequest,
	reply func(*kmsg.TxnOffsetCommitResponse)) {
	isMember := req.Generation >= 0
	for _, t := range req.Topics {
		if !isMember && !h.linksAdmitCommit(r, req.Group, t.Topic, t.TopicID) {
			rejectTxnOffsets(r, req, kerr.CoordinatorLoadInProgress.Code, reply)
			return
		}
	}
	succeeded := func(p kmsg.TxnOffsetCommitResponseTopicPartition) bool { return p.ErrorCode == 0 }
	h.commitTxnOffsets(r, req, func(resp *kmsg.TxnOffsetCommitResponse) {
		var committed []string
		for _, t := range resp.Topics {
			if slices.ContainsFunc(t.Partitions, succeeded) {
				committed = append(committed, h.committedTopicName(t.Topic, t.TopicID))
			}
		}
		h.Links.OffsetsCommitted(req.Group, committed)
		reply(resp)
	})
}

// refreshOffsets copies the requested groups' offsets from the source cluster. This is needed for consumers that use
// assign(), and therefore never join a group. If the refresh fails and the client requires stable offsets, as consumers
// do, refreshOffsets responds with a retriable error and returns false. Clients that don't require stable offsets, such
// as monitoring tools, get the local offsets.
func (h *Handlers) refreshOffsets(r *wire.Request, req *kmsg.OffsetFetchRequest,
	reply func(*kmsg.OffsetFetchResponse)) bool {
	var groups []string
	for _, g := range req.Groups {
		groups = append(groups, g.Group)
	}
	if r.Version < 8 {
		groups = []string{req.Group}
	}
	r.FlushResponses()
	if h.Links.RefreshOffsets(h.Context, slices.Compact(groups)) || !req.RequireStable {
		return true
	}
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
	for _, g := range req.Groups {
		resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: resp.ErrorCode})
	}
	reply(resp)
	return false
}
