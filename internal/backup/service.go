package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

const (
	// callKind is the first byte of a request for another broker's Service.
	callKind = 176
	// callTime bounds a request to another broker, and cutTime the search for a cut.
	callTime = 10 * time.Second
	cutTime  = 40 * time.Second
	// holdTime is how long the ends of transactions are delayed at most, for one attempt at a cut.
	holdTime = time.Second
	// readBytes is how much one request reads. It is small, because Raft's messages may wait behind the answer.
	readBytes = 1 << 20
	// maxPartBytes is how much of a larger batch one answer has.
	maxPartBytes = 16 << 20
	// maxRequestBytes bounds a request by HTTP.
	maxRequestBytes = 4 << 10
	// maxRequests is how many requests by HTTP are answered at once. Others wait.
	maxRequests = 16
)

// Service is a broker's part in backups.
type Service struct {
	Node *cluster.Node
	// Transactions is the broker's coordinator.
	Transactions interface {
		HoldEnds(limit time.Duration)
		ReleaseEnds()
	}
	// Call sends a request to another broker's Answer.
	Call func(ctx context.Context, node int32, request []byte) ([]byte, error)
}

// place names a partition. A topic that is created again has another id.
type place struct {
	Topic     string `json:"topic"`
	ID        string `json:"topic_id"`
	Partition int32  `json:"partition"`
}

func (p place) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

func placeOf(t *metadata.TopicInfo, partition int) place {
	return place{Topic: t.Name, ID: storage.FormatID(storage.TopicID(t.ID)), Partition: int32(partition)}
}

// extent is what a partition has at one moment.
type extent struct {
	place
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Bytes is the size of the log.
	Bytes int64 `json:"bytes"`
	// Cleaned is the offset up to which the log is compacted.
	Cleaned int64 `json:"cleaned,omitempty"`
}

// read asks for the batches of a partition from Offset up to End.
type read struct {
	place
	Offset int64 `json:"offset"`
	End    int64 `json:"end"`
	// One asks for a single batch. Skip is how many bytes of it earlier answers had.
	One  bool `json:"one,omitempty"`
	Skip int  `json:"skip,omitempty"`
}

// call is a request to one broker. One field is set.
type call struct {
	Hold    bool    `json:"hold,omitempty"`
	Release bool    `json:"release,omitempty"`
	Extents []place `json:"extents,omitempty"`
	Read    *read   `json:"read,omitempty"`
}

// answer is sent as a line of JSON, followed by the batches.
type answer struct {
	// Error says why it didn't work this time.
	Error   string   `json:"error,omitempty"`
	Extents []extent `json:"extents,omitempty"`
	// Millis and Metadata belong to a cut: its time, and the encoded image.
	Millis   int64  `json:"millis,omitempty"`
	Metadata []byte `json:"metadata,omitempty"`
	// The rest belongs to a read. Gone says that the topic was deleted.
	Gone bool `json:"gone,omitempty"`
	// Start is the log's start. If that is beyond the offset, nothing was read.
	Start int64 `json:"start,omitempty"`
	// Cleaned is the offset up to which the log is compacted. Cleanable is how far a running cleaning may reach.
	Cleaned   int64 `json:"cleaned,omitempty"`
	Cleanable int64 `json:"cleanable,omitempty"`
	// More says that the batch goes on.
	More    bool `json:"more,omitempty"`
	batches []byte
}

func failure(err error) answer { return answer{Error: err.Error()} }

func (a answer) line() []byte {
	line, _ := json.Marshal(a) // it has only numbers and strings
	return append(line, '\n')
}

func decodeAnswer(b []byte) (a answer, err error) {
	line, batches, _ := bytes.Cut(b, []byte{'\n'})
	if err := json.Unmarshal(line, &a); err != nil {
		return a, fmt.Errorf("the answer can't be read: %w", err)
	}
	if a.batches = batches; a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}

// IsCall reports whether another broker's request is for Service.Answer.
func IsCall(request []byte) bool { return len(request) > 0 && request[0] == callKind }

// Answer answers another broker's request. A nil Service says that the broker isn't ready.
func (s *Service) Answer(request []byte) []byte {
	var c call
	if s == nil {
		return failure(errNotReady).line()
	}
	if err := json.Unmarshal(request[1:], &c); err != nil {
		return failure(err).line()
	}
	a, err := s.answer(c)
	if err != nil {
		a = failure(err)
	}
	return append(a.line(), a.batches...)
}

var errNotReady = errors.New("the broker isn't ready")

// ask has a broker answer a call, this one or another.
func (s *Service) ask(ctx context.Context, node int32, c call) (answer, error) {
	if node == s.Node.NodeID() {
		return s.answer(c)
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	request, _ := json.Marshal(c) // it has only numbers and strings
	raw, err := s.Call(ctx, node, append([]byte{callKind}, request...))
	if err == nil && bytes.IndexByte(raw, '\n') < 0 {
		err = errors.New("it is starting, or too old for backups")
	}
	var a answer
	if err == nil {
		a, err = decodeAnswer(raw)
	}
	if err != nil {
		return a, fmt.Errorf("broker %d: %w", node, err)
	}
	return a, nil
}

func (s *Service) answer(c call) (a answer, err error) {
	switch {
	case c.Hold:
		s.Transactions.HoldEnds(holdTime)
	case c.Release:
		s.Transactions.ReleaseEnds()
	case c.Read != nil:
		return s.read(*c.Read)
	}
	for _, at := range c.Extents {
		p, l, err := s.led(at)
		if err != nil {
			return a, err
		}
		e := extent{place: at, Bytes: l.Size(), Cleaned: l.FirstDirtyOffset()}
		e.Start, e.End, _ = p.Offsets()
		if _, _, err := s.led(at); err != nil { // a follower's high watermark may be behind
			return a, err
		}
		a.Extents = append(a.Extents, e)
	}
	return a, nil
}

// led returns a partition that this broker leads, with a high watermark that no earlier leader has exceeded.
func (s *Service) led(at place) (p *replica.Partition, l *storage.Log, err error) {
	if p, err = s.Node.Partition(at.Topic, at.Partition); err == nil {
		err = p.Serving()
	}
	if err == nil && storage.FormatID(storage.TopicID(p.TopicID())) != at.ID {
		err = storage.ErrInconsistentTopicID
	}
	if err == nil {
		err = p.OffsetsKnown()
	}
	if err == nil {
		l, err = p.Log()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%v: %w", at, err)
	}
	return p, l, nil
}

func (s *Service) read(r read) (a answer, err error) {
	p, l, err := s.led(r.place)
	if err != nil {
		return a, err
	}
	start, end, _ := p.Marks()
	if a.Start = start; r.Offset < start {
		return a, nil
	}
	if r.End > end {
		return a, fmt.Errorf("%v ends at offset %d, and had reached %d", r.place, end, r.End)
	}
	limit := int64(readBytes)
	if r.One {
		limit = 1
	}
	records, err := l.Read(r.Offset, r.End, limit, true)
	if err == nil {
		a.batches, err = metadata.AppendRecords(nil, records)
	}
	if err != nil {
		return a, fmt.Errorf("%v: %w", r.place, err)
	}
	a.batches = a.batches[min(max(r.Skip, 0), len(a.batches)):]
	if a.More = len(a.batches) > maxPartBytes; a.More {
		a.batches = a.batches[:maxPartBytes]
	}
	if a.Cleaned = l.FirstDirtyOffset(); l.Config().Compact {
		a.Cleanable = l.SegmentBaseOf(l.LogEndOffset())
	}
	return a, nil
}

// readAtLeader has the partition's leader answer.
func (s *Service) readAtLeader(ctx context.Context, r read) (answer, error) {
	find := func() *metadata.PartitionInfo {
		img := s.Node.Image()
		if t := img.Topic(r.Topic); t == nil || placeOf(t, 0).ID != r.ID {
			return nil
		}
		return img.Partition(r.Topic, r.Partition)
	}
	p := find()
	if p == nil { // this broker may be behind the one that made the cut
		if err := s.Node.CatchUp(ctx); err != nil {
			return answer{}, err
		}
		if p = find(); p == nil {
			return answer{Gone: true}, nil
		}
	}
	if p.Leader < 0 {
		return answer{}, fmt.Errorf("%v has no leader", r.place)
	}
	return s.ask(ctx, p.Leader, call{Read: &r})
}

// Handler answers POST /backup/cut and POST /backup/read. service returns nil while the broker isn't ready.
func Handler(service func() *Service) http.Handler {
	mux, turns := http.NewServeMux(), make(chan struct{}, maxRequests)
	handle := func(path string, do func(ctx context.Context, s *Service, r read) (answer, error)) {
		mux.HandleFunc("POST /backup/"+path, func(w http.ResponseWriter, r *http.Request) {
			var asked read
			if err := json.NewDecoder(io.LimitReader(r.Body, maxRequestBytes)).Decode(&asked); err != nil {
				Refuse(w, http.StatusBadRequest, "the request can't be read: "+err.Error())
				return
			}
			ctx, cancel := context.WithTimeout(r.Context(), cutTime)
			defer cancel()
			select {
			case turns <- struct{}{}:
				defer func() { <-turns }()
			case <-ctx.Done():
				Refuse(w, http.StatusServiceUnavailable, "too many backups run at once")
				return
			}
			a, err := answer{}, errNotReady
			if s := service(); s != nil {
				a, err = do(ctx, s, asked)
			}
			if err != nil {
				Refuse(w, http.StatusServiceUnavailable, err.Error())
				return
			}
			write(w, http.StatusOK, a)
		})
	}
	handle("cut", func(ctx context.Context, s *Service, _ read) (answer, error) { return s.cut(ctx) })
	handle("read", func(ctx context.Context, s *Service, r read) (answer, error) { return s.readAtLeader(ctx, r) })
	return mux
}

// Refuse answers a request with an error.
func Refuse(w http.ResponseWriter, status int, reason string) {
	write(w, status, answer{Error: reason})
}

func write(w http.ResponseWriter, status int, a answer) {
	line := a.line()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", fmt.Sprint(len(line)+len(a.batches)))
	w.WriteHeader(status)
	_, _ = w.Write(line) // the client notices a short answer
	_, _ = w.Write(a.batches)
}
