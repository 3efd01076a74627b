package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

const (
	// connectRetryTime is how long refused connections to a source are retried before the error is reported.
	connectRetryTime = 2 * time.Second
	// idleTimeout keeps connections open from one sync to the next, which avoids authenticating again for each sync.
	idleTimeout = 2 * DefaultInterval
	// maxResponseBytes limits the size of a response from the source. It is far above the fetch size, because a fetch
	// returns at least one batch, however large.
	maxResponseBytes = 256 << 20
	// requestRetries is the number of retries per request. Retries let a request fail over to another broker when one is
	// down.
	requestRetries = 3

	// The highest request versions that identify topics by name rather than by ID. They are needed because a source may
	// advertise higher versions even though its topics have no IDs.
	fetchByName, produceByName, offsetFetchByName = 12, 12, 9
)

// network connects to sources. Tests replace it.
type network interface {
	client(ctx context.Context, s kafkaclient.Settings, clientID string) (clusterClient, error)
	dial(ctx context.Context, s kafkaclient.Settings, address, clientID string) (brokerConn, error)
}

// clusterClient is the part of *kgo.Client that links use.
type clusterClient interface {
	kmsg.Requestor
	RequestSharded(ctx context.Context, r kmsg.Request) []kgo.ResponseShard
	Close()
}

// brokerConn is the interface of *kafkaclient.Conn.
type brokerConn interface {
	kmsg.Requestor
	Send(r kmsg.Request) error
	Receive(r kmsg.Request) (kmsg.Response, error)
	LimitVersion(key kmsg.Key, version int16)
	Expiring() bool
	Release()
	Close()
}

type kafkaNetwork struct{}

func (kafkaNetwork) client(ctx context.Context, s kafkaclient.Settings, clientID string) (clusterClient, error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.OffsetFetch), offsetFetchByName)
	return kafkaclient.New(ctx, s, kgo.ClientID(clientID), kgo.BrokerMaxReadBytes(maxResponseBytes),
		kgo.MaxVersions(versions), kgo.RequestRetries(requestRetries), kgo.MetadataMinAge(minBackoff),
		kgo.RetryBackoffFn(func(int) time.Duration { return minBackoff }), kgo.ConnIdleTimeout(idleTimeout),
		kgo.DisableClientMetrics())
}

func (kafkaNetwork) dial(ctx context.Context, s kafkaclient.Settings, address, clientID string) (brokerConn, error) {
	return kafkaclient.Dial(ctx, s, address, clientID, maxResponseBytes)
}

// source is the cluster that a link mirrors. It connects on the first request.
type source struct {
	network  network
	settings kafkaclient.Settings
	clientID string
	// forbidden is set if the link's stage allows no connections.
	forbidden bool
	// stored returns the broker addresses that the link's state has, or nil.
	stored func() *metadata.SourceBrokers
	// connecting is a lock that is held while a connection is being established.
	connecting chan struct{}
	client     atomic.Pointer[clusterClient]
	// single is set while the source has only one broker. That broker is reached at the bootstrap address instead of its
	// advertised address.
	single atomic.Bool
	closed atomic.Bool
	seen   atomic.Pointer[metadata.SourceBrokers]
}

func (s *Service) newSource(l metadata.Link) *source {
	return &source{network: s.network, clientID: "kbroker-follow-" + l.Name, connecting: make(chan struct{}, 1),
		settings: kafkaclient.Settings{Brokers: l.From, Properties: l.Properties, ConnectTimeout: connectRetryTime,
			HandshakeTimeout: requestTimeout, Cache: &s.credentials},
		forbidden: !runs(s.Node.Image(), l, contactSource),
		stored:    func() *metadata.SourceBrokers { return s.Node.Image().LinkState(l.Name).SourceBrokers(l.From) }}
}

// knownBrokers returns the source's broker addresses, or nil if the source has only ever had one broker.
func (s *source) knownBrokers() *metadata.SourceBrokers {
	if seen := s.seen.Load(); seen != nil {
		return seen
	}
	return s.stored()
}

var errRestored = errors.New("the link was restored from a backup or snapshot, and doesn't contact its source " +
	"until you run 'kbroker follow resume'")

func (s *source) connected(ctx context.Context) (clusterClient, error) {
	if s.forbidden {
		return nil, errRestored
	}
	if c := s.client.Load(); c != nil {
		return *c, nil
	}
	select {
	case s.connecting <- struct{}{}:
		defer func() { <-s.connecting }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c := s.client.Load(); c != nil {
		return *c, nil
	}
	settings := s.settings
	if known := s.knownBrokers(); known != nil {
		settings.MultiBroker, settings.Brokers = true, slices.Clone(settings.Brokers)
		for _, address := range known.Addresses {
			if !slices.Contains(settings.Brokers, address) {
				settings.Brokers = append(settings.Brokers, address)
			}
		}
	}
	c, err := s.network.client(ctx, settings, s.clientID)
	if err != nil {
		return nil, err
	}
	s.client.Store(&c)
	if s.closed.Load() {
		s.disconnect()
		return nil, errors.New("the link is being stopped or restarted on this broker")
	}
	return c, nil
}

// close closes the client. The source does not reconnect afterwards.
func (s *source) close() {
	s.closed.Store(true)
	s.disconnect()
}

func (s *source) disconnect() {
	if c := s.client.Swap(nil); c != nil {
		(*c).Close()
	}
}

// dial opens a connection to one broker.
func (s *source) dial(ctx context.Context, address string) (brokerConn, error) {
	if s.forbidden {
		return nil, errRestored
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return s.network.dial(ctx, s.settings, address, s.clientID)
}

// Request routes a request to the right brokers and waits for at most requestTimeout. After an error, the response is
// empty, but never nil.
func (s *source) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := s.connected(ctx)
	if err != nil {
		return r.ResponseKind(), err
	}
	resp, err := c.Request(ctx, r)
	if err != nil { // kgo may return a partial response
		return r.ResponseKind(), err
	}
	return resp, nil
}

// supports reports whether the source advertises an API.
func (s *source) supports(ctx context.Context, key kmsg.Key) (bool, error) {
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, s)
	return err == nil && slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == int16(key)
	}), err
}

// sourceTopic is a topic in the source's metadata.
type sourceTopic struct {
	id       metadata.TopicID
	internal bool
	// leaders holds each partition's leader address, or "" if it has no leader. epochs holds its leader epoch, or -1.
	leaders []string
	epochs  []int32
	err     error
}

// leader returns the address of a partition's leader, or "" if there is none.
func (t sourceTopic) leader(partition int32) string {
	if t.err != nil || int(partition) >= len(t.leaders) {
		return ""
	}
	return t.leaders[partition]
}

// sourceMetadata is the source's response to a Metadata request.
type sourceMetadata struct {
	clusterID string
	topics    map[string]sourceTopic
}

// topics returns the metadata of the named topics, or of all topics if names is nil.
func (s *source) topics(ctx context.Context, names []string) (map[string]sourceTopic, error) {
	m, err := s.metadata(ctx, names, false)
	return m.topics, err
}

func (s *source) metadata(ctx context.Context, names []string, autoCreate bool) (sourceMetadata, error) {
	r := kmsg.NewPtrMetadataRequest()
	r.AllowAutoTopicCreation = autoCreate
	for _, name := range names {
		r.Topics = append(r.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := r.RequestWith(ctx, s)
	if err != nil {
		return sourceMetadata{}, err
	}
	m := sourceMetadata{topics: make(map[string]sourceTopic, len(resp.Topics))}
	if resp.ClusterID != nil {
		m.clusterID = *resp.ClusterID
	}
	addresses := s.addressesOf(resp.Brokers)
	for _, t := range resp.Topics {
		if t.Topic != nil {
			m.topics[*t.Topic] = topicOf(t, addresses)
		}
	}
	return m, nil
}

// addressesOf returns the address at which to connect to each broker. It remembers the addresses if there are several.
func (s *source) addressesOf(brokers []kmsg.MetadataResponseBroker) map[int32]string {
	addresses := map[int32]string{}
	for _, b := range brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	if len(brokers) > 1 {
		s.seen.Store(&metadata.SourceBrokers{From: s.settings.Brokers, Addresses: addresses})
	}
	single := len(brokers) == 1 && s.knownBrokers() == nil
	if s.single.Swap(single) && !single {
		s.disconnect()
	}
	if single && len(s.settings.Brokers) == 1 { // the advertised address may work only inside the source's network
		addresses[brokers[0].NodeID] = s.settings.Brokers[0]
	}
	return addresses
}

func topicOf(t kmsg.MetadataResponseTopic, addresses map[int32]string) sourceTopic {
	n := len(t.Partitions)
	found := sourceTopic{id: t.TopicID, internal: t.IsInternal, leaders: make([]string, n), epochs: make([]int32, n),
		err: kerr.ErrorForCode(t.ErrorCode)}
	for _, p := range t.Partitions {
		if p.Partition < 0 || int(p.Partition) >= n {
			return sourceTopic{err: fmt.Errorf("invalid metadata from the source: partition %d is out of range for a topic "+
				"with %d partitions", p.Partition, n)}
		}
		found.leaders[p.Partition], found.epochs[p.Partition] = addresses[p.Leader], p.LeaderEpoch
	}
	if found.err == nil && n == 0 {
		found.err = kerr.LeaderNotAvailable
	}
	return found
}

// isAuthError reports whether the source rejected a request because the link's user is missing a permission.
func isAuthError(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

// describe formats an error from the source as a message for operators.
func describe(err error) string {
	kafka, _ := errors.AsType[*kerr.Error](err)
	_, proxied := errors.AsType[*httpproxy.Error](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded) && !proxied:
		return "the request timed out"
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return "the topic does not exist at the source"
	case isAuthError(err):
		return "the link's user is not authorized at the source (" + kafka.Message + ")"
	}
	return err.Error()
}
