package handlers

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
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
	// OffsetsCommitted records that a client is committing a group's offsets for a topic, so that the topic's link
	// stops copying that group's offsets. It does not block.
	OffsetsCommitted(group, topic string)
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

// retriableDuringPromotion replaces the fatal error INVALID_PRODUCER_ID_MAPPING with a retriable one while a cluster
// link is being promoted. At that time, the transactional ID may not have been imported from the source cluster yet.
func (h *Handlers) retriableDuringPromotion(code int16) int16 {
	if code == kerr.InvalidProducerIDMapping.Code && h.hasLinks() && h.Links.Promoting() {
		return kerr.ConcurrentTransactions.Code
	}
	return code
}

// notifyLinksOfCommit calls Links.OffsetsCommitted for a topic that a request gives by name or by ID.
func (h *Handlers) notifyLinksOfCommit(group, topic string, id [16]byte) {
	if info := h.Metadata.Image().TopicByID(id); topic == "" && info != nil {
		topic = info.Name
	}
	h.Links.OffsetsCommitted(group, topic)
}

// linkedCommit notifies the cluster links of a client's offset commit, and returns the callback that sends the
// response.
func (h *Handlers) linkedCommit(r *wire.Request, req *kmsg.OffsetCommitRequest,
	reply func(*kmsg.OffsetCommitResponse)) func(*kmsg.OffsetCommitResponse) {
	if !h.hasLinks() || r.Internal() {
		return reply
	}
	isMember := req.Generation >= 0
	// For group members, the links were already notified by HoldsJoin when the member joined.
	if !isMember {
		for _, t := range req.Topics {
			h.notifyLinksOfCommit(req.Group, t.Topic, t.TopicID)
		}
	}
	return func(resp *kmsg.OffsetCommitResponse) {
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				t.Partitions[i].ErrorCode = h.rejoinIfMoved(isMember, t.Partitions[i].ErrorCode)
			}
		}
		reply(resp)
	}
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
