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
	resp.ControllerID = noController
	resp.AuthorizedOperations = operationsOmitted

	// If any topic has an ID, the request is by ID, and its names are ignored. Versions 10 and 11 can encode IDs and null
	// names, but allow neither (rule META-12 in kafka-rules.md).
	var byID, anyNullName bool
	for _, t := range req.Topics {
		byID = byID || t.TopicID != [16]byte{}
		anyNullName = anyNullName || t.Topic == nil
	}
	valid := !anyNullName
	if byID {
		valid = r.Version >= 12
	}
	if !valid {
		h.rejectMetadata(r, req, resp)
		return
	}

	v := metadataView{
		h:                   h,
		r:                   r,
		img:                 h.Metadata.Image(),
		resp:                resp,
		withTopicOperations: r.Version >= 8 && req.IncludeTopicAuthorizedOperations,
		status:              h.metadataStatus(),
	}
	allTopics := requestsAllTopics(r.Version, req.Topics)
	var names []string
	if !allTopics && !byID {
		names = v.prepareTopics(distinctNames(req.Topics), allowsAutoCreation(req))
	}

	r.WithListingMemory(func() {
		switch {
		case allTopics:
			v.addAllTopics()
		case byID:
			v.addTopicsByID(req.Topics)
		default:
			for _, name := range names {
				v.addTopicByName(name)
			}
		}
		v.addBrokers()

		hasClusterOperations := r.Version >= 8 && r.Version <= 10
		if hasClusterOperations && req.IncludeClusterAuthorizedOperations {
			resp.AuthorizedOperations = h.clusterOperations(r)
		}
		r.Reply(resp)
	})
}

// allowsAutoCreation reports whether the missing topics that a request names may be created (META-06).
func allowsAutoCreation(req *kmsg.MetadataRequest) bool {
	return req.Version < 4 || req.AllowAutoTopicCreation
}

// requestsAllTopics reports whether a request is for all topics (META-01).
func requestsAllTopics(version int16, topics []kmsg.MetadataRequestTopic) bool {
	if version == 0 {
		return len(topics) == 0
	}
	return topics == nil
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
	if !h.hasClusterPermission(r, kmsg.ACLOperationDescribe) {
		return 0
	}
	return h.operations(r, kmsg.ACLResourceTypeCluster, clusterResource, clusterOperations)
}

// rejectMetadata rejects a request that identifies topics in a way that its version doesn't allow.
func (h *Handlers) rejectMetadata(r *wire.Request, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	for _, t := range req.Topics {
		row := kmsg.NewMetadataResponseTopic()
		row.ErrorCode = kerr.InvalidRequest.Code
		row.Topic, row.TopicID = t.Topic, t.TopicID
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

// addBrokers adds the brokers that the client can reach, the controller and the cluster ID.
func (v *metadataView) addBrokers() {
	// A broker that knows that it is fenced omits itself, even if its image doesn't show that yet, unless it is the only
	// broker.
	omitsSelf := v.status == quorum.LeaseFenced && len(v.img.Brokers()) > 1
	for _, b := range v.img.Brokers() {
		isSelf := b.ID == v.h.NodeID
		host, port, reachable := v.h.endpointIn(v.img, v.r, b.ID)
		if !reachable || (isSelf && omitsSelf) {
			continue
		}

		row := kmsg.NewMetadataResponseBroker()
		row.NodeID, row.Rack = b.ID, b.Rack
		row.Host, row.Port = host, port
		v.resp.Brokers = append(v.resp.Brokers, row)

		// Any broker can handle admin requests. This broker reports itself as the controller, so that the client needs no
		// second connection. If it isn't listed, it reports the first broker that is.
		if isSelf || v.resp.ControllerID == noController {
			v.resp.ControllerID = b.ID
		}
	}

	if v.img.ClusterID != "" {
		v.resp.ClusterID = &v.img.ClusterID
	}
}

// addAllTopics describes all topics, except those that the client isn't authorized to describe (META-19).
func (v *metadataView) addAllTopics() {
	for _, name := range v.img.TopicNames() {
		if v.h.seesTopic(v.r, name) {
			v.addTopic(v.img.Topic(name))
		}
	}
}

// addTopicsByID describes the topics that a request lists by ID.
func (v *metadataView) addTopicsByID(topics []kmsg.MetadataRequestTopic) {
	seen := make(map[[16]byte]bool, len(topics))
	for _, t := range topics {
		if t.TopicID == [16]byte{} || seen[t.TopicID] {
			continue
		}
		seen[t.TopicID] = true

		topic := v.img.TopicByID(t.TopicID)
		switch {
		case topic == nil:
			v.rejectID(t.TopicID, kerr.UnknownTopicID)
		case !v.h.mayTopic(v.r, kmsg.ACLOperationDescribe, topic.Name):
			v.rejectID(t.TopicID, kerr.TopicAuthorizationFailed)
		default:
			v.addTopic(topic)
		}
	}
}

// rejectID adds an error entry that has the topic's ID, but not its name.
func (v *metadataView) rejectID(id metadata.TopicID, err *kerr.Error) {
	row := kmsg.NewMetadataResponseTopic()
	row.TopicID = id
	row.ErrorCode = err.Code
	row.AuthorizedOperations = operationsOmitted
	v.resp.Topics = append(v.resp.Topics, row)
}

// prepareTopics returns the names that the client is authorized for. If create is set, it auto-creates the missing
// ones, which replaces v.img.
func (v *metadataView) prepareTopics(names []string, create bool) []string {
	if v.h.Authorizer != nil {
		names = v.rejectUnauthorized(names, create)
	}
	if create {
		v.img, v.colliding = v.h.autoCreate(v.r, v.img, names)
	}
	return names
}

// rejectUnauthorized adds error entries for the topics that the client may not describe, or would auto-create but may
// not create. It returns the other names. A client that isn't authorized to describe a topic can't find out whether the
// topic exists (META-19).
func (v *metadataView) rejectUnauthorized(names []string, create bool) (allowed []string) {
	allowed = make([]string, 0, len(names))
	createsMissing := create && v.h.Metadata.Image().AutoCreatesTopics(v.h.settings.autoCreateTopics)
	for _, name := range names {
		switch {
		case !v.h.mayTopic(v.r, kmsg.ACLOperationDescribe, name):
			v.addUnauthorized(name, false)
		case createsMissing && v.img.Topic(name) == nil && !v.h.mayCreate(v.r, name):
			v.addUnauthorized(name, metadata.IsInternalTopic(name))
		default:
			allowed = append(allowed, name)
		}
	}
	return allowed
}

// mayCreate reports whether the client may create a topic (ACL-08).
func (h *Handlers) mayCreate(r *wire.Request, topic string) bool {
	return h.hasClusterPermission(r, kmsg.ACLOperationCreate) || h.mayTopic(r, kmsg.ACLOperationCreate, topic)
}

func (v *metadataView) addUnauthorized(name string, internal bool) {
	row := kmsg.NewMetadataResponseTopic()
	row.Topic, row.IsInternal = &name, internal
	row.ErrorCode = kerr.TopicAuthorizationFailed.Code
	row.AuthorizedOperations = operationsOmitted
	v.resp.Topics = append(v.resp.Topics, row)
}

// addTopicByName describes a topic, or adds an entry that tells why there is none with that name.
func (v *metadataView) addTopicByName(name string) {
	if topic := v.img.Topic(name); topic != nil {
		v.addTopic(topic)
		return
	}

	row := v.newRow(name)
	row.ErrorCode = kerr.UnknownTopicOrPartition.Code
	if rejected := metadata.CheckTopicName(name); rejected != nil {
		row.ErrorCode = rejected.Kafka.Code
	} else if v.colliding[name] {
		row.ErrorCode = kerr.InvalidTopicException.Code
	}
	v.resp.Topics = append(v.resp.Topics, row)
}

// newRow returns an entry without partitions for a topic that the client may describe.
func (v *metadataView) newRow(name string) kmsg.MetadataResponseTopic {
	row := kmsg.NewMetadataResponseTopic()
	row.Topic, row.IsInternal = &name, metadata.IsInternalTopic(name)
	row.AuthorizedOperations = operationsOmitted
	if v.withTopicOperations {
		row.AuthorizedOperations = v.h.operations(v.r, kmsg.ACLResourceTypeTopic, name, topicOperations)
	}
	return row
}

// addTopic describes a topic that exists.
func (v *metadataView) addTopic(t *metadata.TopicInfo) {
	row := v.newRow(t.Name)
	row.TopicID = t.ID
	row.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for n, p := range t.Partitions {
		v.describePartition(&row.Partitions[n], int32(n), p)
	}
	v.resp.Topics = append(v.resp.Topics, row)
}

// describePartition fills in the entry of a topic's partition n.
func (v *metadataView) describePartition(row *kmsg.MetadataResponseTopicPartition, n int32, p *metadata.PartitionInfo) {
	row.Partition = n
	row.Leader, row.LeaderEpoch = p.Leader, p.LeaderEpoch
	row.Replicas, row.ISR = p.Replicas, p.ISR
	row.OfflineReplicas = v.reachable.offline(v.h, v.img, v.r, p)

	if code := v.leaderError(p.Leader); code != 0 {
		row.Leader = -1
		row.ErrorCode = code
	}

	if v.r.Version == 0 { // v0 clients fail on replicas that aren't in the broker list
		row.Replicas, row.ISR = filtered(p.Replicas, v.isReachable), filtered(p.ISR, v.isReachable)
		anyOmitted := len(row.Replicas) < len(p.Replicas) || len(row.ISR) < len(p.ISR)
		if anyOmitted && row.ErrorCode == 0 {
			row.ErrorCode = kerr.ReplicaNotAvailable.Code
		}
	}
}

// leaderError returns the error code of a partition with the given leader, or 0 if the client can be sent there.
func (v *metadataView) leaderError(leader int32) int16 {
	if !v.isReachable(leader) {
		if v.r.Version >= 6 && v.img.Broker(leader) != nil { // CONN-16
			return kerr.ListenerNotFound.Code
		}
		return kerr.LeaderNotAvailable.Code
	}
	if leader == v.h.NodeID && v.status != quorum.LeaseCurrent { // another broker may have taken over
		return kerr.LeaderNotAvailable.Code
	}
	return 0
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
