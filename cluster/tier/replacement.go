package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// A replica may still have the records of an object that the store has lost. New replicas never fetch those records, so
// they would be gone once the machines have been replaced. The replica therefore builds the object again, under its
// name and with its size. It waits until an operator has accepted the loss, because the store may be the wrong one.

var errOtherRecords = errors.New("the local log doesn't have the same batches")

// replaceLost uploads the lost objects among missing whose records this broker has. It returns those that it has
// replaced, and those that are still missing.
func (m *Manager) replaceLost(
	ctx context.Context, img *metadata.Image, missing []metadata.RemoteKey,
) (replaced, left []metadata.RemoteKey) {
	if len(missing) == 0 || len(unaccepted(img, missing)) > 0 {
		return nil, missing
	}
	hosted := map[partitionID]*replica.Partition{}
	m.eachTiered(func(p *replica.Partition) bool {
		hosted[partitionID{p.TopicID(), p.Name().Partition}] = p
		return true
	})
	for _, k := range missing {
		p := hosted[partitionID{k.Topic, k.Partition}]
		if p == nil || !hasRecordsOf(p, k.Segment) {
			left = append(left, k)
			continue
		}
		key := keyOf(img.RemoteStoreID(), k)
		if err := m.replace(ctx, img.RemoteStoreID(), p, k.Segment); err != nil {
			m.log.Warn("cannot replace a lost object with the local records", "object", key, "error", err)
			left = append(left, k)
			continue
		}
		m.log.Info("replaced a lost object with the local records", "object", key)
		replaced = append(replaced, k)
	}
	return replaced, left
}

// hasRecordsOf reports whether a replica has the committed records of an object in the cluster's own directory.
func hasRecordsOf(p *replica.Partition, s metadata.RemoteSegment) bool {
	l := p.OpenedLog()
	return s.Origin == "" && l.LogStartOffset() <= s.Base && s.End <= p.HighWatermark() &&
		l.EpochOf(s.End-1) == s.LastEpoch
}

func (m *Manager) replace(ctx context.Context, storeID string, p *replica.Partition, s metadata.RemoteSegment) error {
	select {
	case m.uploads <- struct{}{}:
		defer func() { <-m.uploads }()
	case <-ctx.Done():
		return ctx.Err()
	}
	buffer := object.NewBuffer(s.ObjectBytes)
	defer buffer.Free()
	remote := p.RemoteLog()
	data, err := rebuild(p.OpenedLog(), s, remote == nil || remote.End == s.End, buffer.Bytes)
	if err != nil {
		return err
	}
	return (&upload{m: m, p: p, storeID: storeID}).put(ctx, s, data)
}

// rebuild builds an object that matches s in buf. last is true if s ends the remote log.
func rebuild(l *storage.Log, s metadata.RemoteSegment, last bool, buf []byte) ([]byte, error) {
	w := object.NewWriter(buf)
	for next := s.Base; next < s.End && w.Bytes() <= s.Bytes; {
		part, err := l.ReadIntact(storage.OffsetRange{Start: next, End: s.End}, readBytes)
		if err == nil && (part.Covers.Start != next || part.Covers.End <= next) {
			err = errOtherRecords
		}
		if err == nil {
			err = w.Append(part.Records)
		}
		if err != nil {
			return nil, err
		}
		next = part.Covers.End
	}
	aborted, err := l.AbortedTxns(s.Base, s.End)
	if err != nil {
		return nil, err
	}
	stateBytes := s.ObjectBytes - w.SizeWith(aborted)
	if w.Bytes() != s.Bytes || stateBytes < 0 {
		return nil, errOtherRecords
	}
	// Only the last object's state is ever loaded. Another replica's state may have another size, so zeros stand in.
	state := make([]byte, stateBytes)
	if resume, err := l.StateAt(s.End); err == nil && len(resume.Encode()) == len(state) {
		state = resume.Encode()
	} else if last {
		return nil, fmt.Errorf("this replica lacks the producer state at offset %d until a later upload", s.End)
	}
	data, summary := w.Finish(aborted, state)
	if summary.MaxTimestamp != s.MaxTimestamp {
		return nil, errOtherRecords
	}
	return data, nil
}

// replaceCorrupt downloads the objects whose records this broker has, and replaces the corrupt ones.
func (m *Manager) replaceCorrupt(ctx context.Context, f *findings, report *Report) error {
	var hosted []*replica.Partition
	m.eachTiered(func(p *replica.Partition) bool {
		hosted = append(hosted, p)
		return true
	})
	storeID, missing := f.img.RemoteStoreID(), groupByPartition(f.missing)
	for _, p := range hosted {
		for _, s := range p.RemoteLog().From(p.OpenedLog().LogStartOffset()) {
			if !hasRecordsOf(p, s) || slices.Contains(missing[partitionID{p.TopicID(), p.Name().Partition}], s) {
				continue
			}
			switch err := object.Verify(ctx, m.cfg.Store, s.Key(storeID, p.TopicID(), p.Name().Partition), s); {
			case errors.Is(err, object.ErrCorrupt):
				reportReplacement(p, s, m.replace(ctx, storeID, p, s), report)
			case err != nil && !errors.Is(err, objectstore.ErrNotFound): // otherwise it has just expired
				return err
			}
		}
	}
	return nil
}

func reportReplacement(p *replica.Partition, s metadata.RemoteSegment, err error, report *Report) {
	corrupt := fmt.Sprintf("the corrupt object with offsets %d to %d", s.Base, s.End-1)
	if err != nil {
		report.Problems = append(report.Problems, fmt.Sprintf("%v: cannot replace %s: %v", p.Name(), corrupt, err))
		return
	}
	report.Done = append(report.Done, fmt.Sprintf("%v: replaced %s with the records on this broker's disk", p.Name(),
		corrupt))
}
