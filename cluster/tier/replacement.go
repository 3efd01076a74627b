package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

// A replica may still have the records of an object that the store has lost. New replicas never fetch those records, so
// they would be gone once the machines have been replaced. The replica therefore builds the object again, under its
// name and with its size. It waits until an operator has accepted the loss, because the store may be the wrong one.

var (
	errOtherRecords = errors.New("the local log doesn't have the same batches")
	errSomeRecords  = errors.New("this broker has only some of its records, and keeps them. Try the other replicas, " +
		"or consume the records and then delete them")
)

// hasRecordsOf reports whether a replica has the committed records of an object in the cluster's own directory. The
// leader epoch proves that they are the same records, even above a high watermark that a crash has set back.
func hasRecordsOf(p *replica.Partition, s metadata.RemoteSegment) bool {
	l := p.OpenedLog()
	return s.Origin == "" && l.LogStartOffset() <= s.Base && s.End <= l.LogEndOffset() &&
		l.EpochOf(s.End-1) == s.LastEpoch
}

// replace uploads an object again, and checks the result. hasProducers is false if its producer state is lost.
func (up *uploader) replace(
	ctx context.Context, p *replica.Partition, s metadata.RemoteSegment,
) (hasProducers bool, err error) {
	if !hasRecordsOf(p, s) {
		return false, errSomeRecords
	}
	select {
	case up.uploads <- struct{}{}:
		defer func() { <-up.uploads }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	buffer := object.NewBuffer(s.ObjectBytes)
	defer buffer.Free()
	u := &upload{up: up, p: p, storeID: up.node.Image().RemoteStoreID()}
	data, err := rebuild(p.OpenedLog(), s, buffer.Bytes, func(size int) (state []byte, err error) {
		state, hasProducers, err = u.replacementState(ctx, s, size)
		return state, err
	})
	if err != nil {
		return false, err
	}
	if err := u.put(ctx, s, data); err != nil {
		return false, err
	}
	return hasProducers, up.checker.checkObject(ctx, p, remoteKey(p, s))
}

// replacementState returns a state of the given size for an object: its own if that part is intact, or this replica's.
func (u *upload) replacementState(
	ctx context.Context, s metadata.RemoteSegment, size int,
) (state []byte, hasProducers bool, err error) {
	if size == 0 { // only the last object of a segment has a state
		return nil, true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	state, err = object.ReadState(ctx, u.up.cfg.Store, u.key(s), s)
	if err != nil && !isMissingOrCorrupt(err) {
		return nil, false, err
	}
	if stored, err := decodeState(state); err == nil && stored.Producers != nil && len(state) == size {
		return state, true, nil
	}
	local, err := u.p.OpenedLog().StateAt(s.End)
	if err != nil && !errors.Is(err, storage.ErrOffsetOutOfRange) { // inside a segment, only the epochs are known
		return nil, false, err
	}
	state, hasProducers = fitState(local, size)
	if state == nil {
		return nil, false, errOtherRecords
	}
	// New replicas load the last object's state. An earlier one matters only to a restore that lacks all later objects,
	// and which reports its absence, so the records take precedence.
	if remote := u.p.RemoteLog(); !hasProducers && (remote == nil || remote.End == s.End) {
		return nil, false, fmt.Errorf("this replica lacks the producer state at offset %d until a later upload", s.End)
	}
	return state, hasProducers, nil
}

// fitState encodes a state in exactly size bytes, or returns nil. Replicas expire producers and epochs at different
// times, so their states differ in size. A short state is preceded by zeros. A long one loses its producers, and then
// its oldest epochs.
func fitState(state storage.ResumeState, size int) (encoded []byte, hasProducers bool) {
	for encoded = state.Encode(); len(encoded) > size; encoded = state.Encode() {
		switch {
		case state.Producers != nil:
			state.Producers = nil
		case len(state.Epochs) > 0:
			state.Epochs = state.Epochs[1:]
		default:
			return nil, false
		}
	}
	return append(make([]byte, size-len(encoded), size), encoded...), state.Producers != nil
}

// decodeState decodes an object's state. An encoded state starts with its version, which is never zero.
func decodeState(encoded []byte) (storage.ResumeState, error) {
	return storage.DecodeResumeState(bytes.TrimLeft(encoded, "\x00"))
}

// rebuild builds an object that matches s in buf. stateOf returns its state, which must have the given size.
func rebuild(
	l *storage.Log, s metadata.RemoteSegment, buf []byte, stateOf func(size int) ([]byte, error),
) ([]byte, error) {
	w := object.NewWriter(buf)
	for next := s.Base; next < s.End && w.Bytes() <= s.Bytes; {
		part, err := l.ReadIntact(storage.OffsetRange{Start: next, End: s.End}, readBytes)
		if err == nil && (part.Covers.Start != next || part.Covers.End <= next) {
			err = errSomeRecords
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
	if tagged(s) && s.ObjectBytes-w.SizeWith(aborted) >= object.LabelBytes { // an older broker's object has no room
		w.Label(s.Nonce)
	}
	stateBytes := s.ObjectBytes - w.SizeWith(aborted)
	if w.Bytes() != s.Bytes || stateBytes < 0 {
		return nil, errOtherRecords
	}
	state, err := stateOf(int(stateBytes))
	if err != nil {
		return nil, err
	}
	data, summary := w.Finish(aborted, state)
	if summary.MaxTimestamp != s.MaxTimestamp {
		return nil, errOtherRecords
	}
	return data, nil
}
