package wire

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Outcome is how a request was completed.
type Outcome int

const (
	// Replied means that the request has a response to send.
	Replied Outcome = iota
	// NoReplyExpected means that the client expects no response (Produce with acks=0).
	NoReplyExpected
	// Closed means that the server closes the connection instead of responding. The Err field may hold the reason.
	Closed
	// Disconnected means that the connection closed before there was a response. Interceptors can't change this outcome.
	Disconnected
)

// Completion is the outcome of an intercepted request, before it is sent to the client. It is valid only during the
// call that receives it.
type Completion struct {
	Outcome Outcome
	Err     error
	// Injected is set by an interceptor that has put an error into the response, for the observer.
	Injected *Injection
	// Effects is what else faults and scenarios have done, likewise.
	Effects Effects

	r        *Request
	resp     kmsg.Response // nil if the response is already encoded in body, or there is none
	body     Body
	delay    time.Duration
	withheld bool
	until    context.Context
}

// Response returns the response, or nil if there is none. Changes to it are sent to the client. Responses to Produce,
// Fetch and ShareFetch are usually already encoded, and decoding them reads all records into memory. Callers that don't
// modify the response should use Outline instead.
func (a *Completion) Response() (kmsg.Response, error) {
	if a.resp != nil || a.body.Chunks == nil {
		return a.resp, nil
	}
	resp, err := a.decode(math.MaxInt64)
	if err != nil {
		return nil, err
	}
	a.setResponse(resp)
	return resp, nil
}

// Outline returns the response for read-only use, or nil if there is none. To avoid loading records, it may replace a
// records field with a placeholder that holds only the field's size (see RecordBytes). The parameter keep is the size
// in bytes up to which a field is never replaced. The response must not be modified or retained.
func (a *Completion) Outline(keep int64) (kmsg.Response, error) {
	if a.resp != nil || a.body.Chunks == nil {
		return a.resp, nil
	}
	return a.decode(keep)
}

// setResponse replaces the response, unless the client expects none.
func (a *Completion) setResponse(resp kmsg.Response) {
	if a.Outcome == NoReplyExpected {
		return
	}
	a.drop()
	resp.SetVersion(a.version())
	a.Outcome, a.resp = Replied, resp
}

// Close closes the connection instead of responding, once the responses to earlier requests have been sent.
func (a *Completion) Close(err error) {
	a.drop()
	a.Outcome, a.Err = Closed, err
}

// Withhold prevents the response from ever being sent. The connection stays open until the client or the server closes
// it. Later requests on the connection are handled, but their responses are queued behind this one.
func (a *Completion) Withhold() { a.withheld = true }

// Delay delays the response, and therefore all later responses on the connection, by d. A server shutdown ends the
// delay early.
func (a *Completion) Delay(d time.Duration) { a.delay += d }

// ReleaseWhenDone sends a delayed response early, as soon as ctx is done. If Withhold was called, it closes the
// connection at that point instead.
func (a *Completion) ReleaseWhenDone(ctx context.Context) { a.until = ctx }

// Size returns the size of the response body in bytes.
func (a *Completion) Size() int64 {
	if a.resp != nil {
		return int64(len(a.resp.AppendTo(nil)))
	}
	return a.body.size()
}

func (a *Completion) version() int16 {
	if a.r.UnsupportedVersion {
		return 0
	}
	return a.r.Version
}

// placeholderPrefix is the prefix of a placeholder that stands in for the contents of a records field and holds only
// their size. No record batch starts with these bytes, because its base offset would be negative.
const placeholderPrefix = -0x6f75746c696e6500

// RecordBytes returns the size of a records field of a request or response. For a placeholder from Outline, it returns
// the size of the omitted records.
func RecordBytes(field []byte) int64 {
	if len(field) == 16 && int64(binary.BigEndian.Uint64(field)) == placeholderPrefix {
		return int64(binary.BigEndian.Uint64(field[8:]))
	}
	return int64(len(field))
}

// decode decodes an encoded response body. The parameter keep has the same meaning as in Outline.
func (a *Completion) decode(keep int64) (kmsg.Response, error) {
	resp := kmsg.ResponseForKey(a.r.Key)
	resp.SetVersion(a.version())
	var buf []byte
	skip := int64(0) // bytes of records to omit
	for _, chunk := range a.body.Chunks {
		n, follow := recordsFollow(chunk)
		switch {
		case skip > 0:
			skip -= chunk.Len()
		case chunk.Bytes == nil:
			at := len(buf)
			buf = append(buf, make([]byte, chunk.N)...)
			if got, err := chunk.File.ReadAt(buf[at:], chunk.Off); int64(got) < chunk.N {
				if err == nil {
					err = io.ErrUnexpectedEOF
				}
				return nil, fmt.Errorf("reading the records of a response: %w", err)
			}
		case !follow || n <= keep:
			buf = append(buf, chunk.Bytes...)
		// The chunk ends with the length of a large records field. Replace the length and the records with a placeholder.
		default:
			const size = 16
			if resp.IsFlexible() {
				buf = append(buf, chunk.Bytes[:len(chunk.Bytes)-len(binary.AppendUvarint(nil, uint64(n+1)))]...)
				buf = binary.AppendUvarint(buf, size+1)
			} else {
				buf = append(buf, chunk.Bytes[:len(chunk.Bytes)-4]...)
				buf = binary.BigEndian.AppendUint32(buf, size)
			}
			mark := int64(placeholderPrefix)
			buf = binary.BigEndian.AppendUint64(buf, uint64(mark))
			buf = binary.BigEndian.AppendUint64(buf, uint64(n))
			skip = n
		}
	}
	if err := resp.ReadFrom(buf); err != nil {
		return nil, fmt.Errorf("%s version %d: decoding a response: %w", kmsg.NameForKey(a.r.Key), a.version(), err)
	}
	return resp, nil
}
