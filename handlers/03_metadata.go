package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata (key 3) returns the brokers, the topics and their partition leaders. It lists each broker with its address
// for the listener on which the request arrived.
//
//	v1   a null list means all topics and an empty list means none (in v0, an empty list means all);
//	     controller ID, racks, is_internal
//	v4   allow_auto_topic_creation
//	v5   offline replicas       v6   LISTENER_NOT_FOUND      v7  leader epochs
//	v8   authorized operations (cluster operations only up to v10)
//	v10  topic IDs              v12  topics may be requested by ID
func (h *Handlers) metadata(r *wire.Request) {
	req := r.Body.(*kmsg.MetadataRequest)
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	resp.ControllerID, resp.AuthorizedOperations = noController, operationsOmitted

	all := req.Topics == nil || r.Version == 0 && len(req.Topics) == 0
	byID := false
	for _, t := range req.Topics {
		byID = byID || t.TopicID != [16]byte{}
	}
	for _, t := range req.Topics {
		if r.Version < 12 && (byID || t.Topic == nil) || !byID && t.Topic == nil {
			h.rejectMetadata(r, req, resp)
			return
		}
	}

	v := metadataView{h: h, r: r, resp: resp, withTopicOperations: r.Version >= 8 && req.IncludeTopicAuthorizedOperations}
	v.img, v.status = h.Metadata.Image(), h.metadataStatus()
	switch {
	case all:
		for _, name := range v.img.TopicNames() {
			if h.mayTopic(r, kmsg.ACLOperationDescribe, name) { // unauthorized topics are omitted (META-19)
				v.topic(v.img.Topic(name))
			}
		}
	case byID:
		v.byID(req.Topics)
	default:
		v.byNames(distinctNames(req.Topics), r.Version < 4 || req.AllowAutoTopicCreation)
	}
	v.brokers()
	if r.Version >= 8 && r.Version <= 10 && req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = h.clusterOperations(r)
	}
	r.Reply(resp)
}

// metadataStatus reports whether the partition leaders in this broker's metadata image can be assumed to be up to date.
// They may be stale if the broker is disconnected from the controller or its disk is stalled, because the controller
// may have fenced the broker in the meantime.
func (h *Handlers) metadataStatus() quorum.LeaseStatus {
	if node, ok := h.Metadata.(interface{ LeaseStatus() quorum.LeaseStatus }); ok {
		return node.LeaseStatus()
	}
	return quorum.LeaseCurrent
}

// clusterOperations returns the client's authorized operations on the cluster. It returns 0 if the client isn't
// authorized to describe the cluster.
func (h *Handlers) clusterOperations(r *wire.Request) int32 {
	if !h.mayCluster(r, kmsg.ACLOperationDescribe) {
		return 0
	}
	return h.operations(r, kmsg.ACLResourceTypeCluster, clusterResource, clusterOperations)
}

// rejectMetadata rejects a request that identifies topics in a way that its version doesn't allow.
func (h *Handlers) rejectMetadata(r *wire.Request, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	for _, t := range req.Topics {
		row := kmsg.NewMetadataResponseTopic()
		row.ErrorCode, row.TopicID, row.Topic = kerr.InvalidRequest.Code, t.TopicID, t.Topic
		if row.Topic == nil {
			row.Topic = text("")
		}
		row.AuthorizedOperations = operationsOmitted
		resp.Topics = append(resp.Topics, row)
	}
	resp.ErrorCode = kerr.InvalidRequest.Code // clients see this top-level error code only from v13 on
	r.Reply(resp)
}

func distinctNames(topics []kmsg.MetadataRequestTopic) []string {
	names := make([]string, 0, len(topics))
	seen := make(map[string]bool, len(topics))
	for _, t := range topics {
		if !seen[*t.Topic] {
			seen[*t.Topic] = true
			names = append(names, *t.Topic)
		}
	}
	return names
}

// metadataView builds a Metadata response from a single metadata image.
type metadataView struct {
	h                   *Handlers
	r                   *wire.Request
	img                 *metadata.Image
	resp                *kmsg.MetadataResponse
	withTopicOperations bool
	reachable           reachableBrokers
	status              quorum.LeaseStatus
	colliding           map[string]bool // see autoCreate
}

func (v *metadataView) brokers() {
	for _, b := range v.img.Brokers() {
		host, port, ok := v.h.endpointIn(v.img, v.r, b.ID)
		if !ok || b.ID == v.h.NodeID && v.status == quorum.LeaseFenced && len(v.img.Brokers()) > 1 {
			continue
		}
		row := kmsg.NewMetadataResponseBroker()
		row.NodeID, row.Host, row.Port, row.Rack = b.ID, host, port, b.Rack
		v.resp.Brokers = append(v.resp.Brokers, row)
		if v.resp.ControllerID == noController || b.ID == v.h.NodeID {
			// Any broker can handle admin requests. This broker reports itself as the controller, so that the client needs no
			// second connection.
			v.resp.ControllerID = b.ID
		}
	}
	if v.img.ClusterID != "" {
		v.resp.ClusterID = &v.img.ClusterID
	}
}

func (v *metadataView) byID(topics []kmsg.MetadataRequestTopic) {
	seen := make(map[[16]byte]bool, len(topics))
	for _, t := range topics {
		if t.TopicID == [16]byte{} || seen[t.TopicID] {
			continue
		}
		seen[t.TopicID] = true
		row := kmsg.NewMetadataResponseTopic()
		row.ErrorCode, row.TopicID, row.AuthorizedOperations = kerr.UnknownTopicID.Code, t.TopicID, operationsOmitted
		if topic := v.img.TopicByID(t.TopicID); topic != nil {
			if v.h.mayTopic(v.r, kmsg.ACLOperationDescribe, topic.Name) {
				v.topic(topic)
				continue
			}
			row.ErrorCode = kerr.TopicAuthorizationFailed.Code // return the ID, but not the name
		}
		v.resp.Topics = append(v.resp.Topics, row)
	}
}

// byNames describes topics by name. It auto-creates missing topics if create is set and the client is authorized. A
// client that isn't authorized to describe a topic can't find out whether the topic exists (rule META-19 in
// kafka-rules.md).
func (v *metadataView) byNames(names []string, create bool) {
	described := names
	if v.h.Authorizer != nil {
		described = make([]string, 0, len(names))
		creates := create && v.h.Metadata.Image().AutoCreatesTopics(v.h.settings.autoCreateTopics)
		for _, name := range names {
			switch {
			case !v.h.mayTopic(v.r, kmsg.ACLOperationDescribe, name):
				v.unauthorized(name, false)
			case creates && v.img.Topic(name) == nil && !v.h.mayCreate(v.r, name):
				v.unauthorized(name, metadata.IsInternalTopic(name))
			default:
				described = append(described, name)
			}
		}
	}
	if create {
		v.img, v.colliding = v.h.autoCreate(v.r, v.img, described)
	}
	for _, name := range described {
		v.byName(name)
	}
}

// mayCreate reports whether the client may create a topic (ACL-08).
func (h *Handlers) mayCreate(r *wire.Request, topic string) bool {
	return h.mayCluster(r, kmsg.ACLOperationCreate) || h.mayTopic(r, kmsg.ACLOperationCreate, topic)
}

func (v *metadataView) unauthorized(name string, internal bool) {
	row := kmsg.NewMetadataResponseTopic()
	row.ErrorCode, row.Topic, row.IsInternal = kerr.TopicAuthorizationFailed.Code, &name, internal
	row.AuthorizedOperations = operationsOmitted
	v.resp.Topics = append(v.resp.Topics, row)
}

func (v *metadataView) byName(name string) {
	if topic := v.img.Topic(name); topic != nil {
		v.topic(topic)
		return
	}
	row := v.row(name)
	row.ErrorCode = kerr.UnknownTopicOrPartition.Code
	if rejected := metadata.CheckTopicName(name); rejected != nil {
		row.ErrorCode = rejected.Kafka.Code
	} else if v.colliding[name] {
		row.ErrorCode = kerr.InvalidTopicException.Code
	}
	v.resp.Topics = append(v.resp.Topics, row)
}

func (v *metadataView) row(name string) kmsg.MetadataResponseTopic {
	row := kmsg.NewMetadataResponseTopic()
	row.Topic, row.IsInternal, row.AuthorizedOperations = &name, metadata.IsInternalTopic(name), operationsOmitted
	if v.withTopicOperations {
		row.AuthorizedOperations = v.h.operations(v.r, kmsg.ACLResourceTypeTopic, name, topicOperations)
	}
	return row
}

func (v *metadataView) topic(t *metadata.TopicInfo) {
	row := v.row(t.Name)
	row.TopicID = t.ID
	row.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for n, p := range t.Partitions {
		v.partition(&row.Partitions[n], int32(n), p)
	}
	v.resp.Topics = append(v.resp.Topics, row)
}

func (v *metadataView) partition(row *kmsg.MetadataResponseTopicPartition, n int32, p *metadata.PartitionInfo) {
	row.Partition, row.Leader, row.LeaderEpoch = n, p.Leader, p.LeaderEpoch
	row.Replicas, row.ISR, row.OfflineReplicas = p.Replicas, p.ISR, v.reachable.offline(v.h, v.img, v.r, p)
	if !v.isReachable(p.Leader) {
		row.Leader, row.ErrorCode = -1, kerr.LeaderNotAvailable.Code
		if v.r.Version >= 6 && v.img.Broker(p.Leader) != nil {
			row.ErrorCode = kerr.ListenerNotFound.Code
		}
	} else if p.Leader == v.h.NodeID && v.status != quorum.LeaseCurrent {
		row.Leader, row.ErrorCode = -1, kerr.LeaderNotAvailable.Code
	}
	if v.r.Version == 0 { // v0 clients fail on replicas that aren't in the broker list
		reaches := func(id int32) bool { return v.isReachable(id) }
		row.Replicas, row.ISR = filtered(p.Replicas, reaches), filtered(p.ISR, reaches)
		if row.ErrorCode == 0 && (len(row.Replicas) < len(p.Replicas) || len(row.ISR) < len(p.ISR)) {
			row.ErrorCode = kerr.ReplicaNotAvailable.Code
		}
	}
}

func (v *metadataView) isReachable(id int32) bool { return v.reachable.has(v.h, v.img, v.r, id) }

// reachableBrokers caches which brokers the client of a request can reach: those that aren't fenced and have the
// listener on which the request arrived. The cache is valid for one metadata image.
type reachableBrokers struct{ known map[int32]bool }

func (b *reachableBrokers) has(h *Handlers, img *metadata.Image, r *wire.Request, id int32) bool {
	ok, known := b.known[id]
	if !known {
		if b.known == nil {
			b.known = map[int32]bool{}
		}
		_, _, ok = h.endpointIn(img, r, id)
		b.known[id] = ok
	}
	return ok
}

// offline returns the offline replicas of a partition: those whose broker is unreachable or whose data directory has
// failed.
func (b *reachableBrokers) offline(h *Handlers, img *metadata.Image, r *wire.Request,
	p *metadata.PartitionInfo) []int32 {
	return filtered(p.Replicas, func(id int32) bool { return !b.has(h, img, r, id) || slices.Contains(p.Offline, id) })
}

// endpointIn is like endpoint, but uses the given image, so that the brokers and leaders in one response are
// consistent.
func (h *Handlers) endpointIn(img *metadata.Image, r *wire.Request, nodeID int32) (host string, port int32, ok bool) {
	b := img.Broker(nodeID)
	if b == nil || b.Fenced {
		return "", 0, false
	}
	return h.Endpoints.Endpoint(r.Conn, b)
}

// filtered returns the IDs for which keep returns true. The result is nil if no ID is kept, and ids itself if all are
// kept.
func filtered(ids []int32, keep func(int32) bool) []int32 {
	if !slices.ContainsFunc(ids, func(id int32) bool { return !keep(id) }) {
		return ids
	}
	var kept []int32
	for _, id := range ids {
		if keep(id) {
			kept = append(kept, id)
		}
	}
	return kept
}
