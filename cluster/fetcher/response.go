package fetcher

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/storage"
)

// HandleResponse processes the body of the response to the oldest request in flight, and appends the resulting actions
// to the work slice. The records in those actions point into body. After an error the connection must be closed.
func (f *Fetcher) HandleResponse(now int64, body []byte, work []Work) ([]Work, error) {
	if f.awaitsLookupResponse() {
		resp := kmsg.NewPtrListOffsetsResponse()
		resp.SetVersion(listOffsetsVersion)
		if err := resp.ReadFrom(body); err != nil {
			return work, fmt.Errorf("decoding a ListOffsets response: %w", err)
		}
		return f.handleLookupResponse(now, resp, work)
	}

	f.response.SetVersion(fetchVersion)
	if err := f.response.ReadFrom(body); err != nil {
		return work, fmt.Errorf("decoding a Fetch response: %w", err)
	}
	return f.handleFetchResponse(now, &f.response, work)
}

// handleFetchResponse is like HandleResponse, for a decoded Fetch response. The records in the actions point into resp.
func (f *Fetcher) handleFetchResponse(now int64, resp *kmsg.FetchResponse, work []Work) ([]Work, error) {
	sent, err := f.popInFlight()
	if err != nil {
		return work, err
	}
	if sent.isLookup() {
		return work, errUnexpectedResponse
	}
	f.fetches--
	opensSession := sent.session == 0 && f.opening
	if opensSession {
		f.opening = false
	}

	if resp.ErrorCode != 0 {
		f.handleRequestError(now, sent, resp.ErrorCode)
		return work, nil
	}
	if opensSession {
		if resp.SessionID == 0 {
			return work, errNoSession
		}
		f.session, f.epoch = resp.SessionID, 1
	}
	f.failures = 0

	for i := range resp.Topics {
		topic := &resp.Topics[i]
		for j := range topic.Partitions {
			row := &topic.Partitions[j]
			if p := f.partitions[Key{topic.TopicID, row.Partition}]; p != nil {
				work = f.handlePartitionResponse(now, sent.serial, p, row, work)
			}
		}
	}
	return work, nil
}

var (
	errUnexpectedResponse = errors.New("the leader sent an unexpected response")
	errNoSession          = errors.New("the leader did not create a fetch session")
)

// popInFlight removes and returns the oldest request in flight.
func (f *Fetcher) popInFlight() (sentRequest, error) {
	if len(f.inFlight) == 0 {
		return sentRequest{}, errUnexpectedResponse
	}
	sent := f.inFlight[0]
	f.inFlight = slices.Delete(f.inFlight, 0, 1)
	return sent, nil
}

// handleRequestError handles a top-level error in a Fetch response. The next request creates a new session. That
// request is sent immediately after a first session error. Any other error, or a second session error in a row, causes
// a backoff.
func (f *Fetcher) handleRequestError(now int64, sent sentRequest, code int16) {
	if sent.session != f.session {
		return // the request belongs to a fetch session that was already discarded
	}
	f.resetSession()

	switch code {
	case kerr.FetchSessionIDNotFound.Code, kerr.InvalidFetchSessionEpoch.Code, kerr.FetchSessionTopicIDError.Code:
		f.failures++
	default:
		f.failures += 2 // so that even the first one causes a backoff
	}
	if f.failures > 1 {
		f.retryAt = now + f.backoff(f.failures)
	}
}

// handlePartitionResponse processes one partition of the response to the fetch with the given sequence number.
func (f *Fetcher) handlePartitionResponse(now, serial int64, p *followedPartition,
	row *kmsg.FetchResponseTopicPartition, work []Work) []Work {
	w := Work{
		key:           p.key,
		leaderEpoch:   p.at.leaderEpoch,
		highWatermark: row.HighWatermark,
		logStart:      row.LogStartOffset,
		advancesStart: row.LogStartOffset > p.at.logStart,
	}
	diverges := row.DivergingEpoch.EndOffset >= 0

	forCurrentPosition := p.state == followedRequested && serial >= p.listedIn
	if !forCurrentPosition {
		forCurrentEpoch := p.firstListedIn != 0 && serial >= p.firstListedIn
		hasOnlyOffsets := row.ErrorCode == 0 && len(row.RecordBatches) == 0 && !diverges
		if !forCurrentEpoch || !hasOnlyOffsets {
			return work
		}
		// Apply the response's high watermark anyway: it is still valid, and the leader won't send it again.
		w.generation = noGeneration
		return append(work, w)
	}

	rewinds, hasRewinds, err := rewindsOf(row)
	switch {
	case row.ErrorCode == kerr.OffsetOutOfRange.Code || row.ErrorCode == kerr.OffsetMovedToTieredStorage.Code:
		f.startLookup(p)
		return work
	case row.ErrorCode != 0 || err != nil:
		f.delayPartition(now, p)
		return work
	case diverges && hasRewinds:
		w.kind, w.rewinds = fetchedRewinds, rewinds
	case diverges:
		w.kind = fetchedDiverging
		w.diverging = storage.EpochEnd{Epoch: row.DivergingEpoch.Epoch, EndOffset: row.DivergingEpoch.EndOffset}
		w.compaction = compactionOf(row)
	case p.at.skipsRemote:
		w.kind = fetchedSkipRemote
		w.startAt = p.at.offset
	case p.at.missesDeletions(compactionOf(row)):
		w.kind = fetchedOutdated
	default:
		w.kind = fetchedRecords
		w.records = row.RecordBatches
		w.lastStable = row.LastStableOffset
		w.compaction = compactionOf(row)
		if p.throttled {
			f.cfg.Quota.Take(now, int64(len(w.records)))
		}
	}

	if w.Moves() {
		// The partition isn't listed again, and so acknowledges nothing, until Report has its new position.
		p.generation++
		p.state = followedBusy
	} else {
		p.failures = 0
	}
	w.generation = p.generation
	return append(work, w)
}
