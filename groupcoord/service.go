package groupcoord

import (
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetsTopic is the internal topic that holds groups and committed offsets.
const OffsetsTopic = "__consumer_offsets"

// Topics looks up the cluster's topics.
type Topics interface {
	modern.Topics
	// Expected looks up a topic that has yet to be imported from another cluster. The topic doesn't exist here, but its
	// committed offsets may already have been imported.
	Expected(name string) (metadata.ExpectedTopic, bool)
	// GroupSettings returns the config layers that apply to a group.
	GroupSettings(group string) config.Layers
}

// Service is a broker's group coordinator. It routes each request to the shard that owns the group. All methods are
// safe for concurrent use. A done callback is called exactly once, possibly before the method returns, and never with
// locks held.
type Service struct {
	cfg         Config
	topics      Topics
	runtime     *coord.Runtime[*Shard]
	readBarrier func(done func(error))
	rebalanced  func(modern.Rebalance)
	departed    func(modern.Departure)
	subscribed  func(string, modern.SubscriptionEvent, modern.Subscription)
	share       ShareDeps
	history     rebalanceHistory
}

// New creates a coordinator that has no shards yet. A zero Host uses the real clock and goroutines.
func New(host coord.Host, cfg Config, log *slog.Logger, topics Topics) *Service {
	return NewHosted(host, newUUID, cfg, log, topics)
}

// NewHosted is like New, with a custom ID generator. newID must return a random UUID.
func NewHosted(host coord.Host, newID func() string, cfg Config, log *slog.Logger, topics Topics) *Service {
	s := &Service{cfg: cfg, topics: topics}
	s.runtime = coord.New(coord.Config{
		Host: host, Logger: log, Codec: cfg.Codec, CommitTimeout: time.Duration(cfg.CommitTimeoutMillis) * time.Millisecond,
		Loaded: s.deleteMissedTopics,
	}, func(_, _ int32) *Shard {
		shard := newShard(cfg, log, newID, s.topicID)
		shard.expected = topics.Expected
		shard.host.Topics = topics
		shard.host.Settings = topics.GroupSettings
		shard.history = s.history.forNewShard()
		shard.host.RebalanceStarted = shard.history.add
		shard.host.Rebalanced = s.rebalanced
		shard.host.Departed = s.departed
		shard.host.Subscribed = s.subscribed
		return shard
	})
	return s
}

// SetReadBarrier installs a metadata read barrier that OffsetFetch waits for before it reads offsets. The barrier calls
// done once this broker has applied every leadership change made before the call. This guarantees that offsets are
// never served by a coordinator that had already been replaced when the request arrived.
//
// SetReadBarrier must be called before the first request. A standalone broker does not need a barrier.
func (s *Service) SetReadBarrier(barrier func(done func(error))) { s.readBarrier = barrier }

// OnRebalance sets a function that is called with each rebalance that has ended, with no lock held. OnRebalance must be
// called before the first shard is loaded.
func (s *Service) OnRebalance(report func(modern.Rebalance)) { s.rebalanced = report }

// OnDeparture sets modern.Host.Departed. It must be called before the first shard is loaded.
func (s *Service) OnDeparture(report func(modern.Departure)) { s.departed = report }

// OnSubscription sets modern.Host.Subscribed. The function must return quickly, and must not call the Service.
// OnSubscription must be called before the first shard is loaded.
func (s *Service) OnSubscription(report func(group string, event modern.SubscriptionEvent, s modern.Subscription)) {
	s.subscribed = report
}

func (s *Service) topicID(name string) (id [16]byte, ok bool) {
	id, _, ok = s.topics.TopicByName(name)
	return id, ok
}

// Runtime returns the runtime that holds the shards. The caller loads and unloads them as this broker gains and loses
// the leadership of their partitions.
func (s *Service) Runtime() *coord.Runtime[*Shard] { return s.runtime }

// LeaseEnded fails all delayed JoinGroup and SyncGroup requests with NOT_COORDINATOR. It is called when the broker's
// session with the controller (its lease) expires, because the broker may then no longer be the coordinator: the
// controller may have fenced it and moved its partition leaderships.
func (s *Service) LeaseEnded() {
	for _, p := range s.runtime.Partitions() {
		_ = s.runtime.DoLoaded(p, func(m *Shard, out *coord.Output) { m.failDelayedRequests(out) })
	}
}

// Close fails all delayed requests. Later requests fail with NOT_COORDINATOR.
func (s *Service) Close() { s.runtime.Close() }

// newUUID returns a random UUID as text.
func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // rand.Read never returns an error
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	h := hex.EncodeToString(b[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// PartitionFor returns the partition of __consumer_offsets that is responsible for a group (rule CGRP-38 in
// kafka-rules.md).
func (s *Service) PartitionFor(group string) int32 {
	_, numPartitions, exists := s.topics.TopicByName(OffsetsTopic)
	if !exists || numPartitions <= 0 {
		numPartitions = s.cfg.NumPartitions
	}
	return coord.PartitionFor(group, numPartitions)
}

// serve runs a request on its group's shard, as coord.Runtime.Serve does. fail gets the error code for the client.
func (s *Service) serve(group string, fail func(code int16), op func(*Shard, *coord.Output, coord.Guard)) {
	s.runtime.Serve(s.PartitionFor(group), func(err error) { fail(responseCode(err)) }, op)
}

// codesOf returns the error code of each row.
func codesOf[R any](rows []R, code func(*R) int16) []int16 {
	codes := make([]int16, len(rows))
	for i := range rows {
		codes[i] = code(&rows[i])
	}
	return codes
}

// JoinGroup handles a JoinGroup request. The response is delayed until the group's next generation starts.
func (s *Service) JoinGroup(c Caller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse)) {
	fail := func(memberID string, code int16) {
		resp := joinResponse(memberID)
		resp.ErrorCode = code
		done(forVersion(resp, r.Version))
	}

	if r.Group == "" {
		fail(r.MemberID, kerr.InvalidGroupID.Code) // see rule CGRP-06 in kafka-rules.md
		return
	}
	if r.SessionTimeoutMillis < s.cfg.MinSessionTimeoutMillis || r.SessionTimeoutMillis > s.cfg.MaxSessionTimeoutMillis {
		fail(r.MemberID, kerr.InvalidSessionTimeout.Code) // see rule CGRP-05 in kafka-rules.md
		return
	}

	s.serve(r.Group, func(code int16) { fail("", code) }, func(shard *Shard, out *coord.Output, guard coord.Guard) {
		shard.Join(out, c, r, func(resp *kmsg.JoinGroupResponse) { guard.Send(func() { done(resp) }, resp.ErrorCode) })
	})
}

// SyncGroup handles a SyncGroup request. The response is delayed until the generation's assignment is available.
func (s *Service) SyncGroup(_ Caller, r *kmsg.SyncGroupRequest, done func(*kmsg.SyncGroupResponse)) {
	fail := func(code int16) {
		resp := kmsg.NewPtrSyncGroupResponse()
		resp.Version = r.Version
		resp.ErrorCode = code
		resp.MemberAssignment = []byte{}
		done(resp)
	}

	namesProtocol := r.ProtocolType != nil && r.Protocol != nil
	if r.Version >= 5 && !namesProtocol {
		fail(kerr.InconsistentGroupProtocol.Code) // see rule CGRP-36 in kafka-rules.md
		return
	}
	if r.Group == "" {
		fail(kerr.InvalidGroupID.Code)
		return
	}

	s.serve(r.Group, fail, func(shard *Shard, out *coord.Output, guard coord.Guard) {
		shard.sync(out, r, func(resp *kmsg.SyncGroupResponse) { guard.Send(func() { done(resp) }, resp.ErrorCode) })
	})
}

// Heartbeat renews a member's session. While the shard is loading, the response has no error instead of
// COORDINATOR_LOAD_IN_PROGRESS, so that no member rejoins needlessly.
func (s *Service) Heartbeat(_ Caller, r *kmsg.HeartbeatRequest, done func(*kmsg.HeartbeatResponse)) {
	resp := kmsg.NewPtrHeartbeatResponse()
	resp.Version = r.Version
	if r.Group == "" {
		resp.ErrorCode = kerr.InvalidGroupID.Code
		done(resp)
		return
	}

	fail := func(code int16) {
		resp.ErrorCode = code
		if code == kerr.CoordinatorLoadInProgress.Code {
			resp.ErrorCode = 0
		}
		done(resp)
	}
	s.serve(r.Group, fail, func(shard *Shard, out *coord.Output, guard coord.Guard) {
		resp.ErrorCode = errorCode(shard.heartbeat(out, r))
		out.Reply(func() { guard.Send(func() { done(resp) }, resp.ErrorCode) })
	})
}

// LeaveGroup handles a LeaveGroup request.
func (s *Service) LeaveGroup(_ Caller, r *kmsg.LeaveGroupRequest, done func(*kmsg.LeaveGroupResponse)) {
	fail := func(code int16) {
		resp := kmsg.NewPtrLeaveGroupResponse()
		resp.Version = r.Version
		resp.ErrorCode = code
		resp.Members = []kmsg.LeaveGroupResponseMember{}
		done(resp)
	}
	if r.Group == "" {
		fail(kerr.InvalidGroupID.Code)
		return
	}

	s.serve(r.Group, fail, func(shard *Shard, out *coord.Output, guard coord.Guard) {
		shard.Leave(out, r, func(resp *kmsg.LeaveGroupResponse) {
			codes := codesOf(resp.Members, func(m *kmsg.LeaveGroupResponseMember) int16 { return m.ErrorCode })
			guard.Send(func() { done(resp) }, append(codes, resp.ErrorCode)...)
		})
	})
}

// resultCollector collects results from several shards, and calls done after the last one.
type resultCollector struct {
	mu        sync.Mutex
	remaining int
	done      func()
}

func newResultCollector(n int, done func()) *resultCollector {
	if n == 0 {
		done()
	}
	return &resultCollector{remaining: n, done: done}
}

// add runs f, which stores one result, while holding the lock. It calls done if that was the last result.
func (g *resultCollector) add(f func()) {
	g.mu.Lock()
	f()
	g.remaining--
	last := g.remaining == 0
	g.mu.Unlock()
	if last {
		g.done()
	}
}

// byPartition maps each __consumer_offsets partition to the groups that it owns, as indexes into groups. partitions
// lists the keys of that map in order of first occurrence.
func (s *Service) byPartition(groups []string) (partitions []int32, indexes map[int32][]int) {
	indexes = map[int32][]int{}
	for i, g := range groups {
		p := s.PartitionFor(g)
		if indexes[p] == nil {
			partitions = append(partitions, p)
		}
		indexes[p] = append(indexes[p], i)
	}
	return partitions, indexes
}

// DescribeGroups describes groups, in the order of the request.
func (s *Service) DescribeGroups(_ Caller, r *kmsg.DescribeGroupsRequest, done func(*kmsg.DescribeGroupsResponse)) {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	resp.Version = r.Version
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(r.Groups))
	describeEach(s, r.Groups, resp.Groups, describer[kmsg.DescribeGroupsResponseGroup]{
		describe: func(m *Shard, id string) kmsg.DescribeGroupsResponseGroup { return m.Describe(id, r.Version) },
		code:     func(d *kmsg.DescribeGroupsResponseGroup) int16 { return d.ErrorCode },
		failed: func(id string, code int16) kmsg.DescribeGroupsResponseGroup {
			d := kmsg.NewDescribeGroupsResponseGroup()
			d.Group, d.ErrorCode = id, code
			return d
		},
	}, func() { done(resp) })
}

// describer builds the descriptions of one API.
type describer[D any] struct {
	describe func(m *Shard, id string) D
	code     func(*D) int16
	// failed returns the result for a group whose shard is unavailable.
	failed func(id string, code int16) D
}

// describeEach stores the description of ids[i] in results[i], and then calls done.
func describeEach[D any](s *Service, ids []string, results []D, d describer[D], done func()) {
	partitions, indexes := s.byPartition(ids)
	all := newResultCollector(len(partitions), done)
	for _, p := range partitions {
		finish := func() { all.add(func() {}) } // each shard has its own elements of results
		fail := func(err error) {
			for _, i := range indexes[p] {
				results[i] = d.failed(ids[i], responseCode(err))
			}
			finish()
		}
		s.runtime.Serve(p, fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
			var codes []int16
			for _, i := range indexes[p] {
				results[i] = d.describe(m, ids[i])
				codes = append(codes, d.code(&results[i]))
			}
			out.Reply(func() { guard.Send(finish, codes...) })
		})
	}
}

// ListGroups lists the groups of all shards on this broker.
func (s *Service) ListGroups(_ Caller, r *kmsg.ListGroupsRequest, done func(*kmsg.ListGroupsResponse)) {
	resp := kmsg.NewPtrListGroupsResponse()
	resp.Version = r.Version
	resp.Groups = []kmsg.ListGroupsResponseGroup{}
	states, types := r.StatesFilter, r.TypesFilter
	if r.Version < 4 {
		states = nil
	}
	if r.Version < 5 {
		types = nil
	}
	for _, p := range s.runtime.Partitions() {
		err := s.runtime.Do(p, func(shard *Shard, _ *coord.Output) {
			resp.Groups = append(resp.Groups, shard.List(states, types)...)
		})
		if code := responseCode(err); err != nil && code != kerr.NotCoordinator.Code {
			resp.ErrorCode = code
			resp.Groups = []kmsg.ListGroupsResponseGroup{}
			break
		}
	}
	done(resp)
}

// DeleteGroups deletes groups, and responds once the deletion is committed.
func (s *Service) DeleteGroups(_ Caller, r *kmsg.DeleteGroupsRequest, done func(*kmsg.DeleteGroupsResponse)) {
	var groups []string
	seen := map[string]bool{}
	for _, g := range r.Groups {
		if !seen[g] {
			seen[g] = true
			groups = append(groups, g)
		}
	}
	resp := kmsg.NewPtrDeleteGroupsResponse()
	resp.Version = r.Version
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(groups))
	partitions, indexes := s.byPartition(groups)
	all := newResultCollector(len(partitions), func() { done(resp) })
	for _, p := range partitions {
		ids := make([]string, 0, len(indexes[p]))
		for _, i := range indexes[p] {
			ids = append(ids, groups[i])
		}
		put := func(results []kmsg.DeleteGroupsResponseGroup) {
			all.add(func() {
				for n, i := range indexes[p] {
					resp.Groups[i] = results[n]
				}
			})
		}
		fail := func(err error) {
			results := make([]kmsg.DeleteGroupsResponseGroup, len(ids))
			for n, id := range ids {
				results[n] = kmsg.NewDeleteGroupsResponseGroup()
				results[n].Group, results[n].ErrorCode = id, responseCode(err)
			}
			put(results)
		}
		s.runtime.Serve(p, fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
			s.deleteGroups(m, out, p, ids, func(results []kmsg.DeleteGroupsResponseGroup) {
				codes := codesOf(results, func(g *kmsg.DeleteGroupsResponseGroup) int16 { return g.ErrorCode })
				guard.Send(func() { put(results) }, codes...)
			})
		})
	}
}

// DeletedTopics deletes the offsets of deleted topics, in all groups. Shards that are still loading are skipped; they
// check for deleted topics once loaded.
func (s *Service) DeletedTopics(names []string) {
	names = slices.Clone(names)
	for _, p := range s.runtime.Partitions() {
		_ = s.runtime.DoLoaded(p, func(m *Shard, out *coord.Output) { m.deleteTopics(out, names) })
	}
}

// deleteMissedTopics deletes the offsets of topics that were deleted while the shard wasn't loaded. A topic that has
// offsets but is missing from the metadata image has really been deleted. It can't be a new topic that this broker
// hasn't heard of, because the image is at least as recent as the leader change that loaded the shard.
func (s *Service) deleteMissedTopics(partition int32) {
	_ = s.runtime.DoLoaded(partition, func(m *Shard, out *coord.Output) { m.deleteMissedTopics(out) })
}
