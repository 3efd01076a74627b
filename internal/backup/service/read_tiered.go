package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// remoteReadTimeout is how long a read waits for the object store. The download continues after the timeout, so a retry
// finds the data in the cache.
const remoteReadTimeout = callTimeout - 2*time.Second

// readTiered is like ReadLog, but also reads from tiered storage.
func (s *Service) readTiered(p *replica.Partition, l *storage.Log, r ReadRequest) (Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), remoteReadTimeout)
	defer cancel()
	maxBytes := int64(readBytes)
	if r.One {
		maxBytes = 1
	}
	resp := Response{CleanerState: cleanerStateOf(l, s.Node.NodeID())} // the log may have been compacted before tiering
	result, err := p.ReadWait(ctx, replica.ReadRequest{Offset: r.Offset, MaxBytes: maxBytes, AtLeastOne: true,
		CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, FromFollower: true, Reader: replica.ReaderBackup})
	if err == nil {
		resp.Batches, err = metadata.AppendRecords(nil, result.Records)
	}
	resp.Start, _, _ = p.OffsetsNoSync()
	switch {
	case r.Offset < resp.Start:
		resp.Batches = nil
		return resp, nil
	case errors.Is(err, replica.ErrRemoteUnavailable) && s.isUnreadable(p, r.Offset):
		resp.Corrupt, resp.BadObject = err.Error(), true
		return resp, nil
	case errors.Is(err, storage.ErrCorruptMessage):
		resp.Corrupt = err.Error()
		return resp, nil
	case err != nil:
		return resp, fmt.Errorf("%v: %w", r.PartitionID, err)
	}
	resp.Batches = batchesBelow(resp.Batches, r.End)
	if err := s.describeHole(ctx, p, r.Offset, &resp); err != nil {
		return Response{}, fmt.Errorf("%v: %w", r.PartitionID, err)
	}
	return validated(resp, r), nil
}

// describeHole sets resp.Hole if the batches start after the requested offset. A read stays within one segment, so that
// finds every lost segment.
func (s *Service) describeHole(ctx context.Context, p *replica.Partition, offset int64, resp *Response) error {
	remote := p.RemoteLog()
	first, parseErr := batch.ParseHeader(resp.Batches)
	if isHole := parseErr == nil && first.BaseOffset > offset && offset >= resp.Cleaned; !isHole || remote.Empty() {
		return nil
	}
	hole := &Hole{Start: offset, End: first.BaseOffset, DecidedBelow: min(offset, remote.End)}
	aborted, known, err := p.RemoteAborted(ctx, hole.DecidedBelow-1)
	if errors.Is(err, replica.ErrRemoteUnavailable) && s.isUnreadable(p, hole.DecidedBelow-1) {
		resp.BadObject = true
		return nil
	}
	if known {
		hole.Aborted, resp.Hole = aborted, hole
	}
	return err
}

// isUnreadable reports whether the remote object that contains an offset is missing or corrupt. Other object store
// errors are retried.
func (s *Service) isUnreadable(p *replica.Partition, offset int64) bool {
	stats, _ := s.Node.RemoteReadStats()
	needed := p.RemoteLog().From(offset)
	return len(needed) > 0 &&
		slices.ContainsFunc(stats.Unreadable, func(u object.Unreadable) bool { return u.Segment == needed[0] })
}

// batchesBelow omits the batches that start at or after end.
func batchesBelow(batches []byte, end int64) []byte {
	size := 0
	for h := range batch.EachHeader(batches) {
		if h.BaseOffset >= end {
			return batches[:size]
		}
		size += h.Size()
	}
	return batches
}

// remoteOnlyBytes returns the size of the remote segments that end before the local log.
func remoteOnlyBytes(remote *metadata.RemoteLog, l *storage.Log) (bytes int64) {
	if remote == nil {
		return 0
	}
	bytes = remote.Bytes
	for _, s := range remote.From(l.LogStartOffset()) {
		bytes -= s.Bytes
	}
	return bytes
}
