package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// connectTime is how long a source that refuses connections is tried before that is told.
	connectTime = 2 * time.Second
	// idleTime keeps a connection from one of the steward's rounds to the next, which spares the source a login.
	idleTime = 2 * DefaultInterval
	// maxAnswerBytes bounds an answer of the source. A fetch has at least one batch, whatever its size.
	maxAnswerBytes = 256 << 20
)

// source is the cluster that a link copies, as a client reaches it. It connects with the first request.
type source struct {
	settings kafkaclient.Settings
	clientID string
	// turn is held by whoever connects.
	turn   chan struct{}
	client atomic.Pointer[kgo.Client]
	// alone says that the source had one broker. The client then takes the given address for all.
	alone atomic.Bool
}

func newSource(l metadata.Link) *source {
	return &source{settings: kafkaclient.Settings{Brokers: l.From, Properties: l.Properties, Patience: connectTime},
		clientID: "kbroker-follow-" + l.Name, turn: make(chan struct{}, 1)}
}

func (s *source) connected(ctx context.Context) (*kgo.Client, error) {
	if c := s.client.Load(); c != nil {
		return c, nil
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c := s.client.Load(); c != nil {
		return c, nil
	}
	c, err := kafkaclient.New(ctx, s.settings, kgo.ClientID(s.clientID), kgo.BrokerMaxReadBytes(maxAnswerBytes),
		kgo.RequestRetries(1), kgo.MetadataMinAge(firstPause), kgo.ConnIdleTimeout(idleTime), kgo.DisableClientMetrics())
	if err == nil {
		s.client.Store(c)
	}
	return c, err
}

func (s *source) close() {
	if c := s.client.Swap(nil); c != nil {
		c.Close()
	}
}

// Request sends a request to the brokers that it is for, and gives them askTime.
func (s *source) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	c, err := s.connected(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := c.Request(ctx, r)
	if err != nil { // kgo may have a part of the answer
		return r.ResponseKind(), err
	}
	return resp, nil
}

// sourceBroker is one broker of a source.
type sourceBroker struct {
	source *source
	id     int32
}

// Request is part of kmsg.Requestor.
func (b sourceBroker) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	c, err := b.source.connected(ctx)
	if err != nil {
		return nil, err
	}
	return c.Broker(int(b.id)).Request(ctx, r)
}

// sourceTopic is a topic as the source's metadata have it.
type sourceTopic struct {
	id       metadata.TopicID
	internal bool
	// leaders and epochs are by partition; -1 where there is none.
	leaders, epochs []int32
	// addresses are those of the source's brokers, by id.
	addresses map[int32]string
	// err is why the source tells nothing of it.
	err error
}

// topics asks for the metadata of these topics; nil for all.
func (s *source) topics(ctx context.Context, names []string) (map[string]sourceTopic, error) {
	r := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		r.Topics = append(r.Topics, t)
	}
	resp, err := r.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	if alone := len(resp.Brokers) == 1; s.alone.Swap(alone) && !alone {
		s.close()
	}
	topics := make(map[string]sourceTopic, len(resp.Topics))
	addresses := map[int32]string{}
	for _, b := range resp.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if len(resp.Brokers) == 1 && len(s.settings.Brokers) == 1 { // what it advertises may be good only for others
			addresses[b.NodeID] = s.settings.Brokers[0]
		}
	}
	for _, t := range resp.Topics {
		if found := topicOf(t); t.Topic != nil {
			found.addresses = addresses
			topics[*t.Topic] = found
		}
	}
	return topics, nil
}

func topicOf(t kmsg.MetadataResponseTopic) sourceTopic {
	n := len(t.Partitions)
	found := sourceTopic{id: t.TopicID, internal: t.IsInternal, leaders: make([]int32, n), epochs: make([]int32, n),
		err: kerr.ErrorForCode(t.ErrorCode)}
	for _, p := range t.Partitions {
		if p.Partition < 0 || int(p.Partition) >= n {
			return sourceTopic{err: fmt.Errorf("it has a partition %d among %d", p.Partition, n)}
		}
		found.leaders[p.Partition], found.epochs[p.Partition] = p.Leader, p.LeaderEpoch
	}
	if found.err == nil && n == 0 {
		found.err = kerr.LeaderNotAvailable
	}
	return found
}

// inWords returns an error of the source as operators should read it.
func inWords(err error) string {
	var kafka *kerr.Error
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer in time"
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return "the source doesn't list it: it is deleted there, or the link's user may not see it"
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed),
		errors.Is(err, kerr.ClusterAuthorizationFailed):
		errors.As(err, &kafka)
		return "the link's user lacks a right at the source (" + kafka.Message + ")"
	}
	return err.Error()
}
