package handlers

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxStreamsCreations limits how many heartbeat requests may be creating topics at the same time. A heartbeat beyond
	// the limit creates nothing, and the member's next heartbeat tries again.
	maxStreamsCreations = 16
	// maxStreamsFailures is the maximum number of failed topic creations that are remembered.
	maxStreamsFailures = 1000
	// streamsRetryBackoff is the backoff before a failed topic creation is retried. In the meantime, heartbeat responses
	// report the cause of the failure.
	streamsRetryBackoff = 10 * time.Second
	// maxNamedFailures is the maximum number of failed topics that are named in the status of a heartbeat response.
	maxNamedFailures = 3
	// statusMissingInternalTopics is the status of a streams group whose internal topics don't exist yet.
	statusMissingInternalTopics = 3
)

// streamsTopics tracks which internal topics of streams applications are being created, and which have failed.
type streamsTopics struct {
	mu       sync.Mutex
	running  int
	creating map[string]bool
	failed   map[string]streamsFailure
}

type streamsFailure struct {
	reason string
	until  time.Time
}

// mayCreateForStreams reports whether the client may create all missing topics. If not, the response lists the
// unauthorized topics, and no topic is created.
func (h *Handlers) mayCreateForStreams(r *wire.Request, resp *kmsg.StreamsGroupHeartbeatResponse,
	missing []metadata.NewTopic) bool {
	if h.hasClusterPermission(r, kmsg.ACLOperationCreate) {
		return true
	}
	var rejected []string
	for _, t := range missing {
		if !h.mayTopic(r, kmsg.ACLOperationCreate, t.Name) {
			rejected = append(rejected, t.Name)
		}
	}
	if len(rejected) == 0 {
		return true
	}
	detail := "Unauthorized to CREATE on topics " + strings.Join(rejected, ", ") + "."
	for i := range resp.Status {
		if s := &resp.Status[i]; s.StatusCode == statusMissingInternalTopics {
			s.StatusDetail += "; " + detail
			return false
		}
	}
	resp.Status = append(resp.Status,
		kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: statusMissingInternalTopics, StatusDetail: detail})
	return false
}

// createForStreams creates internal topics in the background, without delaying the heartbeat response. If earlier
// attempts have failed, the response includes the reason.
func (h *Handlers) createForStreams(r *wire.Request, resp *kmsg.StreamsGroupHeartbeatResponse,
	missing []metadata.NewTopic) {
	topics, reasons := h.streams.reserve(missing, h.Now())
	if len(topics) > 0 {
		client := quotaClient(r)
		h.Host.Go(func() { h.createStreamsTopics(client, topics) })
	}
	for i := range resp.Status {
		if s := &resp.Status[i]; len(reasons) > 0 && s.StatusCode == statusMissingInternalTopics {
			s.StatusDetail += "; Creation failed: " + strings.Join(reasons, ", ") + "."
		}
	}
}

func (h *Handlers) createStreamsTopics(client quota.Client, topics []metadata.NewTopic) {
	for i := range topics {
		topics[i].ClampReplicas = h.ClampReplicas
	}
	atSources, local := h.createThroughLinks(topics)
	result, err := h.createWithinQuota(client, internalTopicTimeout, metadata.CreateTopics{Topics: local})
	failed := map[string]string{}
	if err != nil {
		h.Log.Warn("failed to create the internal topics of a streams application", "topics", len(topics), "error", err)
		for _, t := range topics {
			failed[t.Name] = err.Error()
		}
	} else {
		for _, t := range append(result.([]metadata.CreatedTopic), atSources...) {
			h.logCreated(t, "for a streams application")
			if t.Err != nil && !errors.Is(t.Err, kerr.TopicAlreadyExists) {
				failed[t.Name] = t.Err.Error()
			}
		}
	}
	h.streams.done(topics, failed, h.Now())
}

// reserve returns the topics that can be created now, and marks them as being created. reasons describes the topics
// whose creation has recently failed.
func (s *streamsTopics) reserve(missing []metadata.NewTopic, now time.Time) (topics []metadata.NewTopic,
	reasons []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	failures := 0
	for _, t := range missing {
		if f, ok := s.failed[t.Name]; ok && now.Before(f.until) {
			failures++
			if failures <= maxNamedFailures {
				reasons = append(reasons, t.Name+" ("+f.reason+")")
			}
		} else if !s.creating[t.Name] && s.running < maxStreamsCreations {
			topics = append(topics, t)
		}
	}
	if failures > maxNamedFailures {
		reasons = append(reasons, fmt.Sprintf("and %d more", failures-maxNamedFailures))
	}
	if len(topics) == 0 {
		return nil, reasons
	}
	s.running++
	if s.creating == nil {
		s.creating, s.failed = map[string]bool{}, map[string]streamsFailure{}
	}
	for _, t := range topics {
		s.creating[t.Name] = true
		delete(s.failed, t.Name)
	}
	return topics, reasons
}

func (s *streamsTopics) done(topics []metadata.NewTopic, failed map[string]string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	for _, t := range topics {
		delete(s.creating, t.Name)
	}
	for name, f := range s.failed {
		if !now.Before(f.until) {
			delete(s.failed, name)
		}
	}
	for name, reason := range failed {
		if len(s.failed) < maxStreamsFailures {
			s.failed[name] = streamsFailure{reason, now.Add(streamsRetryBackoff)}
		}
	}
}
