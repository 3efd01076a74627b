package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

const (
	// callKind is the first byte of a request for another broker's Service.
	callKind = 176
	// callTimeout limits a request to another broker. Pausing compaction is best effort, so pauseTimeout is shorter.
	callTimeout  = 10 * time.Second
	pauseTimeout = 2 * time.Second
	// searchBackoff is the time between two attempts to find transactionally consistent end offsets.
	searchBackoff = time.Millisecond
)

var (
	errNotReady      = errors.New("the broker is not ready")
	errTopicsChanged = errors.New("topics were created or deleted while the backup was determining its end offsets")
)

// Service is the broker side of backups. It has no state of its own.
type Service struct {
	Node *cluster.Node
	// Transactions is the broker's transaction coordinator.
	Transactions interface {
		HoldEnds(limit time.Duration)
		ReleaseEnds()
	}
	// Call sends a request to another broker's HandleCall.
	Call func(ctx context.Context, broker int32, request []byte) ([]byte, error)
}

// call is a request to one broker.
type call struct {
	Hold    bool          `json:"hold,omitempty"`
	Release bool          `json:"release,omitempty"`
	Pause   *PauseRequest `json:"pause,omitempty"`
	// Unexplained requests Response.Unexplained. Older brokers ignore it.
	Unexplained bool `json:"unexplained,omitempty"`

	Extents []PartitionID `json:"extents,omitempty"`
	PointRequest

	Read *ReadRequest `json:"read,omitempty"`
	// Follower allows a broker that isn't the leader to serve the read.
	Follower bool `json:"follower,omitempty"`
	// ReportCorruption makes the broker report corruption in Response.Corrupt. If it isn't set, corruption is returned as
	// an error, which older brokers expect.
	ReportCorruption bool `json:"salvage,omitempty"`
}

// IsCall reports whether another broker's request is for Service.HandleCall.
func IsCall(request []byte) bool { return len(request) > 0 && request[0] == callKind }

// HandleCall handles another broker's request. A nil Service responds that the broker is not ready.
func (s *Service) HandleCall(request []byte) []byte {
	var c call
	resp, err := Response{}, errNotReady
	if s != nil {
		if err = json.Unmarshal(request[1:], &c); err == nil {
			resp, err = s.execute(c)
		}
	}
	if err != nil {
		resp = Response{Error: err.Error()}
	}
	return append(resp.header(), resp.Batches...)
}

// send executes a call on this or another broker.
func (s *Service) send(ctx context.Context, broker int32, c call) (Response, error) {
	if broker == s.Node.NodeID() {
		return s.execute(c)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request, _ := json.Marshal(c) // cannot fail for numbers and strings
	raw, err := s.Call(ctx, broker, append([]byte{callKind}, request...))
	if err == nil && bytes.IndexByte(raw, '\n') < 0 {
		err = errors.New("the broker is still starting, or its version does not support backups")
	}
	var resp Response
	if err == nil {
		resp, err = DecodeResponse(raw)
	}
	if err == nil && resp.Error != "" {
		err = errors.New(resp.Error)
	}
	if err != nil {
		return resp, fmt.Errorf("broker %d: %w", broker, err)
	}
	return resp, nil
}

// sendToAll sends a call to each broker concurrently, and returns the partition offset ranges from all responses.
func (s *Service) sendToAll(ctx context.Context, to byLeader, callFor func([]PartitionID) call) ([]Extent, error) {
	var all []Extent
	var mu sync.Mutex
	var g errgroup.Group
	for broker, partitions := range to {
		g.Go(func() error {
			resp, err := s.send(ctx, broker, callFor(partitions))
			mu.Lock()
			defer mu.Unlock()
			all = append(all, resp.Extents...)
			return err
		})
	}
	err := g.Wait()
	return all, err
}

func (s *Service) broadcast(ctx context.Context, to byLeader, c call) error {
	_, err := s.sendToAll(ctx, to, func([]PartitionID) call { return c })
	return err
}

func (s *Service) execute(c call) (resp Response, err error) {
	switch {
	case c.Hold:
		s.Transactions.HoldEnds(maxHold)
	case c.Release:
		s.Transactions.ReleaseEnds()
	case c.Pause != nil && c.Pause.Resume:
		s.Node.ResumeCompaction(c.Pause.Holder)
	case c.Pause != nil:
		s.Node.PauseCompaction(c.Pause.Holder, PauseLease)
	case c.Unexplained:
		resp.Unexplained = s.foundUnexplained()
	case c.Read != nil:
		return s.readLocal(c)
	}
	for _, id := range c.Extents {
		e, err := s.extent(id)
		if err != nil && !c.SkipUnavailable {
			return resp, fmt.Errorf("%v: %w", id, err)
		}
		if err != nil {
			e = Extent{PartitionID: id, Unavailable: err.Error()}
		}
		resp.Extents = append(resp.Extents, e)
	}
	return resp, nil
}

func (s *Service) extent(id PartitionID) (Extent, error) {
	p, l, err := s.replica(id)
	if err == nil {
		err = checkLeader(p)
	}
	if err != nil {
		return Extent{}, err
	}
	start, _, err := p.LogRange() // a backup must not take lost segments for expired ones
	if err != nil {
		return Extent{}, err
	}
	_, end, lastStable := p.Offsets()
	e := ExtentOf(id, l, start, end, lastStable)
	e.Bytes += remoteOnlyBytes(p.RemoteLog(), l)
	// Check the leadership again: if this broker has become a follower meanwhile, the high watermark may be stale.
	return e, checkLeader(p)
}

// replica returns this broker's replica of a partition.
func (s *Service) replica(id PartitionID) (*replica.Partition, *storage.Log, error) {
	p, err := s.Node.Partition(id.Topic, id.Partition)
	if err != nil {
		return nil, nil, err
	}
	if storage.FormatID(storage.TopicID(p.TopicID())) != id.TopicID {
		return nil, nil, storage.ErrInconsistentTopicID
	}
	l, err := p.Log()
	return p, l, err
}

// checkLeader returns nil if this broker is the partition's leader and its high watermark has caught up with that of
// earlier leaders.
func checkLeader(p *replica.Partition) error {
	if err := p.Serving(); err != nil {
		return err
	}
	return p.OffsetsKnown()
}

func (s *Service) readLocal(c call) (Response, error) {
	r := *c.Read
	p, l, err := s.replica(r.PartitionID)
	if err == nil && !c.Follower {
		err = checkLeader(p)
	}
	if err != nil {
		return Response{}, fmt.Errorf("%v: %w", r.PartitionID, err)
	}
	if _, end, _ := p.OffsetsNoSync(); r.End > end {
		return Response{}, fmt.Errorf("the high watermark of %v is %d, below the backup's "+
			"end offset %d", r.PartitionID, end, r.End)
	}
	var resp Response
	tiered := p.RemoteLog() != nil
	if !tiered {
		resp, err = ReadLog(l, s.Node.NodeID(), r, readBytes)
	}
	if tiered || p.RemoteLog() != nil { // tiering may have been enabled during the read
		resp, err = s.readTiered(p, l, r)
	}
	if err == nil && resp.Corrupt != "" && !c.ReportCorruption {
		err = corruptError(r.PartitionID, resp)
	}
	return resp, err
}

func corruptError(id PartitionID, resp Response) error {
	return fmt.Errorf("%v is corrupt: %s", id, resp.Corrupt)
}

// read serves a read from the partition's leader, or from another replica if the leader's replica is corrupt.
func (s *Service) read(ctx context.Context, r ReadRequest) (Response, error) {
	find := func() *metadata.PartitionInfo {
		img := s.Node.Image()
		if t := img.Topic(r.Topic); t == nil || IDOf(t, 0).TopicID != r.TopicID {
			return nil
		}
		return img.Partition(r.Topic, r.Partition)
	}
	p := find()
	if p == nil { // this broker's metadata may be older than the consistent point
		if err := s.Node.CatchUp(ctx); err != nil {
			return Response{}, err
		}
		if p = find(); p == nil {
			return Response{Gone: true}, nil
		}
	}
	if p.Leader < 0 {
		return Response{}, fmt.Errorf("%v has no leader", r.PartitionID)
	}
	resp, err := ReadIntactReplica(p.Leader, p.ISR, func(broker int32) (Response, error) {
		return s.send(ctx, broker, call{Read: &r, Follower: broker != p.Leader, ReportCorruption: true})
	})
	if err == nil && resp.Corrupt != "" {
		resp.Error = corruptError(r.PartitionID, resp).Error() // older clients don't know the field Corrupt
	}
	return resp, err
}

// point returns the cluster metadata and each partition's offset range at a transactionally consistent point in time.
func (s *Service) point(ctx context.Context, r PointRequest) (resp Response, err error) {
	if err := s.Node.CatchUp(ctx); err != nil {
		return resp, err
	}
	before := s.Node.Image()
	search, err := newPointSearch(before, r)
	if err != nil {
		return resp, err
	}
	if resp.Millis, err = s.runSearch(ctx, search, r); err != nil {
		return resp, err
	}
	if err := s.Node.CatchUp(ctx); err != nil {
		return resp, err
	}
	img := s.Node.Image()
	if img.TopicsIndex != before.TopicsIndex {
		return resp, errTopicsChanged
	}
	resp.Extents, resp.Metadata = search.result(), img.EncodeSnapshot()
	resp.Unexplained = s.anyFoundUnexplained(ctx, img)
	resp.TopicDefaults = TopicDefaults(img.Layers(s.Node.Settings().Static, s.Node.NodeID(), ""))
	return resp, nil
}

// TopicDefaults returns the value of each topic config that has a default among a broker's settings.
func TopicDefaults(broker config.Layers) map[string]string {
	defaults := map[string]string{}
	for _, k := range config.Keys(config.Topic) {
		if len(k.Synonyms) > 0 {
			defaults[k.Name] = broker.Effective(config.Topic, k.Name)
		}
	}
	return defaults
}

// runSearch executes the steps of a pointSearch. It returns the time at which the successful attempt started.
func (s *Service) runSearch(ctx context.Context, search *pointSearch, r PointRequest) (millis int64, err error) {
	coordinators := search.partitions[readTransactions]
	for err == nil {
		var extents []Extent
		switch search.step {
		case found:
			return millis, nil
		case gaveUp:
			return 0, errBusy
		case holdTransactions:
			// The coordinators stop delaying EndTxn after maxHold anyway, so a failed release is harmless.
			defer func() { _ = s.broadcast(context.WithoutCancel(ctx), coordinators, call{Release: true}) }()
			err = s.broadcast(ctx, coordinators, call{Hold: true})
		case backOff:
			time.Sleep(searchBackoff)
		default:
			if search.step == readTransactions {
				millis = s.Node.WallMillis()
			}
			extents, err = s.sendToAll(ctx, search.partitions[search.step], func(partitions []PartitionID) call {
				return call{Extents: partitions, PointRequest: r}
			})
		}
		search.advance(extents, time.Now())
	}
	return 0, err
}

// pause forwards a PauseRequest to all active brokers.
func (s *Service) pause(ctx context.Context, r PauseRequest) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	return Response{}, s.broadcast(ctx, activeBrokers(s.Node.Image()), call{Pause: &r})
}

func activeBrokers(img *metadata.Image) byLeader {
	brokers := byLeader{}
	for _, b := range img.Brokers() {
		if !b.Fenced {
			brokers[b.ID] = nil
		}
	}
	return brokers
}

func (s *Service) done(ctx context.Context, r DoneRequest) (Response, error) {
	_, err := s.Node.Do(ctx, metadata.RecordBackup{Millis: r.Millis})
	// An older controller rejects this operation. Report that in the response, so that the client doesn't retry.
	if rejection, ok := errors.AsType[*metadata.APIError](err); ok {
		return Response{Error: rejection.Error()}, nil
	}
	return Response{}, err
}
