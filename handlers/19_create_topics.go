package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopics (key 19). If a topic's response entry has no error, its partitions have leaders.
//
//	v4  a partition count or replication factor of -1 selects the broker's default
//	v5  the response has the topic's partition count, replication factor and effective configs. The configs are never
//	    null, because the Java client fails on a null list
//	v7  topic IDs
//
// The response omits the v5 fields if the client is authorized to create the topic but not to describe its configs
// (rules ACL-08, META-31 in kafka-rules.md).
func (h *Handlers) createTopics(r *wire.Request) {
	req := r.Body.(*kmsg.CreateTopicsRequest)
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	op := metadata.CreateTopics{ValidateOnly: req.ValidateOnly, Topics: make([]metadata.NewTopic, 0, len(req.Topics))}
	rejected := h.unauthorizedToCreate(r, req.Topics)
	for _, t := range req.Topics {
		if rejected[t.Topic] {
			continue
		}
		n := metadata.NewTopic{Name: t.Topic, Partitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor,
			ClampReplicas: h.ClampReplicas}
		for _, a := range t.ReplicaAssignment {
			n.Assignment = append(n.Assignment, metadata.ReplicaAssignment{Partition: a.Partition, Replicas: a.Replicas})
		}
		for _, c := range t.Configs {
			n.Configs = append(n.Configs, metadata.ConfigValue{Key: c.Name, Value: c.Value})
		}
		op.Topics = append(op.Topics, n)
	}
	var atSources []metadata.CreatedTopic
	if !req.ValidateOnly {
		atSources, op.Topics = h.createThroughLinks(op.Topics)
	}
	var result any = []metadata.CreatedTopic(nil)
	var err error
	if len(op.Topics) > 0 || len(rejected)+len(atSources) == 0 {
		result, err = h.submitWithQuota(r, req.TimeoutMillis, op)
	}
	if err != nil {
		code := h.code(err)
		for _, t := range req.Topics {
			row := newCreatedRow(t.Topic)
			row.ErrorCode, row.ErrorMessage = code, noSpaceMessage(err)
			resp.Topics = append(resp.Topics, row)
		}
		r.Reply(resp)
		return
	}
	layers := h.layers(h.Metadata.Image(), "")
	local := result.([]metadata.CreatedTopic)
	for i, t := range append(local, atSources...) {
		if !req.ValidateOnly {
			h.logCreated(t, "on request")
		}
		row := newCreatedRow(t.Name)
		row.ErrorCode, row.ErrorMessage = codeAndMessage(t.Err)
		if t.Err == nil && !req.ValidateOnly && i < len(local) { // a link's source ignores the request's timeout
			row.TopicID, row.ErrorCode = t.ID, changedTopicCode(req.TimeoutMillis)
		}
		switch {
		case row.ErrorCode != 0:
		case r.Version >= 5 && !h.hasPermission(r, kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, t.Name):
			row.TopicID, row.ConfigErrorCode = t.ID, kerr.TopicAuthorizationFailed.Code
		default:
			row.TopicID, row.NumPartitions, row.ReplicationFactor = t.ID, t.Partitions, t.Replicas
			if r.Version >= 5 {
				layers.Topic = t.Configs
				row.Configs = createdConfigs(layers)
			}
		}
		resp.Topics = append(resp.Topics, row)
	}
	for _, t := range req.Topics {
		if rejected[t.Topic] {
			row := newCreatedRow(t.Topic)
			row.ErrorCode, row.ErrorMessage = kerr.TopicAuthorizationFailed.Code, text("Authorization failed.")
			resp.Topics = append(resp.Topics, row)
		}
	}
	r.Reply(resp)
}

// unauthorizedToCreate returns the names of the topics that the client isn't authorized to create.
func (h *Handlers) unauthorizedToCreate(r *wire.Request, topics []kmsg.CreateTopicsRequestTopic) map[string]bool {
	if h.Authorizer == nil || h.hasClusterPermission(r, kmsg.ACLOperationCreate) {
		return nil
	}
	names := make([]string, 0, len(topics))
	for _, t := range topics {
		// The metadata topic needs no ACL check, because no client may create it.
		if t.Topic != metadata.ClusterMetadataTopic {
			names = append(names, t.Topic)
		}
	}
	return h.unauthorizedTopics(r, kmsg.ACLOperationCreate, names)
}

func newCreatedRow(name string) kmsg.CreateTopicsResponseTopic {
	row := kmsg.NewCreateTopicsResponseTopic()
	row.Topic, row.NumPartitions, row.ReplicationFactor, row.Configs = name, -1, -1,
		[]kmsg.CreateTopicsResponseTopicConfig{}
	return row
}

func createdConfigs(layers config.Layers) []kmsg.CreateTopicsResponseTopicConfig {
	keys := layers.Static.KafkaVersion().Shown(config.Topic, layers.Topic)
	rows := make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(keys))
	for _, k := range keys {
		entry := layers.Resolve(k)
		if v, set := layers.Topic[k.Name]; set {
			// Return the value exactly as the client sent it. DescribeConfigs, in contrast, returns the parsed form.
			entry.Value = &v
		}
		row := kmsg.NewCreateTopicsResponseTopicConfig()
		row.Name, row.Value, row.Source, row.IsSensitive = k.Name, entry.Value, int8(entry.Source), k.Sensitive
		if k.Sensitive {
			row.Value = nil
		}
		rows = append(rows, row)
	}
	return rows
}
