package clusterlink

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// reasonOnlyLocal is the status of a topic that a forwarding link selects, but that exists only in this cluster.
const reasonOnlyLocal = "the topic exists only in this cluster, so its writes are not forwarded. Exclude it from the " +
	"link, or delete it and create it again"

// forwards reports whether producers expect a link to forward their writes to a topic.
func (l *link) forwards(topic string) bool {
	return l.Link.Forward && topic != schemasTopic && l.selection.has(topic)
}

// onlyLocalTopics returns the topics whose writes stay in this cluster although the link forwards topics of that name.
func (l *link) onlyLocalTopics(img *metadata.Image) (names []string) {
	if !l.Link.Forward || !runs(img, l.Link, dependOnSource) {
		return nil
	}
	for t := range img.Topics() {
		if state, _ := img.MirrorState(t.Name); state == "" && l.forwards(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

// CreateAtSources is called before a client's topics are created in this cluster. Those whose writes a link must
// forward are created at that link's source instead, and mirrored. It returns their results, and the other topics.
func (s *Service) CreateAtSources(
	ctx context.Context, topics []metadata.NewTopic,
) (results []metadata.CreatedTopic, local []metadata.NewTopic) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	img := s.Node.Image()
	local = slices.Clone(topics)
	for _, spec := range img.Links() {
		if !spec.Forward || !runs(img, spec, dependOnSource) {
			continue
		}
		l := s.newLink(ctx, spec)
		var forwarded []metadata.NewTopic
		local = slices.DeleteFunc(local, func(t metadata.NewTopic) bool {
			if img.Topic(t.Name) != nil || metadata.CheckTopicName(t.Name) != nil || !l.forwards(t.Name) {
				return false
			}
			forwarded = append(forwarded, t)
			return true
		})
		results = append(results, l.createOnce(ctx, forwarded)...)
		l.stop()
	}
	return results, local
}

// createOnce doesn't forward a topic that this broker is already creating, but waits for that creation. Otherwise a
// request would circulate for ever between clusters that forward to each other.
func (l *link) createOnce(ctx context.Context, topics []metadata.NewTopic) (results []metadata.CreatedTopic) {
	var own []metadata.NewTopic
	var concurrent []string
	for _, t := range topics {
		if _, busy := l.creating.LoadOrStore(t.Name, true); busy {
			concurrent = append(concurrent, t.Name)
		} else {
			own = append(own, t)
		}
	}
	if len(own) > 0 {
		results = l.createAtSource(ctx, own)
	}
	for _, t := range own {
		l.creating.Delete(t.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	for _, name := range concurrent {
		failure := metadata.NewAPIError(kerr.TopicAlreadyExists, "Topic '%s' already exists.", name)
		if l.Node.AwaitImage(ctx, func(img *metadata.Image) bool { return img.Topic(name) != nil }) != nil {
			failure = metadata.NewAPIError(kerr.RequestTimedOut, "Link %s is already creating topic %s at its source. "+
				"Check that the source doesn't forward to this cluster.", l.Name, name)
		}
		results = append(results, metadata.CreatedTopic{Name: name, Err: failure})
	}
	return results
}

func (l *link) createAtSource(ctx context.Context, topics []metadata.NewTopic) (results []metadata.CreatedTopic) {
	failures := map[string]*metadata.APIError{}
	resp, err := &kmsg.CreateTopicsResponse{}, errUnreachable
	if !l.knownUnreachable() {
		resp, err = newCreateTopicsRequest(topics).RequestWith(ctx, l.source)
	}
	if err == nil {
		err = errOmitted
	} else {
		resp = &kmsg.CreateTopicsResponse{}
	}
	for _, t := range topics {
		failures[t.Name] = metadata.NewAPIError(kerr.RequestTimedOut, "Link %s forwards writes to topic %s, but could not "+
			"create it at the source: %s.", l.Name, t.Name, describe(err))
	}
	var existing []string
	for _, t := range resp.Topics {
		failures[t.Topic] = nil
		code := kerr.TypedErrorForCode(t.ErrorCode)
		if code != nil {
			failures[t.Topic] = l.rejectedBySource(code, t)
		}
		if code == nil || code.Code == kerr.TopicAlreadyExists.Code {
			existing = append(existing, t.Topic)
		}
	}
	l.awaitMirrors(ctx, existing)
	for _, t := range topics {
		results = append(results, l.creationResult(t.Name, failures[t.Name]))
	}
	return results
}

func newCreateTopicsRequest(topics []metadata.NewTopic) *kmsg.CreateTopicsRequest {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.TimeoutMillis = int32(claimTimeout.Milliseconds())
	for _, t := range topics {
		row := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: t.Partitions,
			ReplicationFactor: t.ReplicationFactor}
		if len(t.Assignment) > 0 { // its broker IDs are those of this cluster
			row.NumPartitions = int32(len(t.Assignment))
			row.ReplicationFactor = int16(len(t.Assignment[0].Replicas))
		}
		for _, c := range t.Configs {
			row.Configs = append(row.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: c.Value})
		}
		r.Topics = append(r.Topics, row)
	}
	return r
}

func (l *link) rejectedBySource(code *kerr.Error, t kmsg.CreateTopicsResponseTopic) *metadata.APIError {
	message := code.Description
	if t.ErrorMessage != nil {
		message = *t.ErrorMessage
	}
	return metadata.NewAPIError(code, "Link %s forwards writes to topic %s, so the topic must be created at the source, "+
		"which rejected that: %s", l.Name, t.Topic, message)
}

// awaitMirrors creates the mirrors of topics that are new at the source, whose brokers may not all list them yet.
func (l *link) awaitMirrors(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	for backoff := minBackoff; len(names) > 0; backoff = nextBackoff(backoff) {
		l.claim(ctx, slices.Clone(names), false)
		names = slices.DeleteFunc(names, func(name string) bool { return l.Node.Image().Topic(name) != nil })
		if len(names) > 0 && !wake.Sleep(ctx, backoff) {
			return
		}
	}
}

func (l *link) creationResult(name string, failure *metadata.APIError) metadata.CreatedTopic {
	img := l.Node.Image()
	mirror := img.Topic(name)
	if failure == nil && mirror == nil {
		failure = metadata.NewAPIError(kerr.RequestTimedOut, "Topic %s was created at the source of link %s, but is not "+
			"mirrored yet.", name, l.Name)
	}
	if failure != nil {
		return metadata.CreatedTopic{Name: name, Err: failure}
	}
	return metadata.CreatedTopic{Name: name, ID: mirror.ID, Partitions: int32(len(mirror.Partitions)),
		Replicas: int16(len(mirror.Partitions[0].Replicas)),
		Configs:  img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name})}
}
