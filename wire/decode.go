package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/wire/guard"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// apiVersionsKey is the key of ApiVersions, the only API for which a request of an unknown version gets a response. Its
// response header never has tagged fields.
const apiVersionsKey = 18

var (
	errHeader           = errors.New("malformed request header")
	errUnsupported      = errors.New("unsupported request")
	errResponseTooLarge = errors.New("the response would need too much memory; split the request into smaller ones")
	errPanic            = errors.New("the request handler panicked")
)

// servedAPI is an entry of Config.APIs, with precomputed values.
type servedAPI struct {
	API
	requestFlexibleFrom, responseFlexibleFrom int16
	bodies                                    sync.Pool // pool of kmsg.Request, used if ReusesBody is set
	// retainsFrame is true if the request type has byte slices that the handler may keep. They point into the frame.
	retainsFrame  bool
	responseBytes atomic.Int64 // estimated size of recently queued responses
}

const neverFlexible = 1<<15 - 1

func newServedAPI(a API) (*servedAPI, error) {
	req := kmsg.RequestForKey(a.Key)
	if req == nil {
		return nil, fmt.Errorf("cannot serve API key %d: package kmsg has no request type for it", a.Key)
	}
	if a.MinVersion < 0 || a.MinVersion > a.MaxVersion || a.MaxVersion > req.MaxVersion() {
		return nil, fmt.Errorf("cannot serve API key %d: package kmsg doesn't support the version range %d to %d",
			a.Key, a.MinVersion, a.MaxVersion)
	}

	// kmsg tells only whether a given version is flexible, so search for the lowest such version.
	s := &servedAPI{API: a, requestFlexibleFrom: neverFlexible, responseFlexibleFrom: neverFlexible}
	resp := req.ResponseKind()
	for v := req.MaxVersion(); v >= 0; v-- {
		req.SetVersion(v)
		resp.SetVersion(v)
		if req.IsFlexible() {
			s.requestFlexibleFrom = v
		}
		if resp.IsFlexible() {
			s.responseFlexibleFrom = v
		}
	}
	if a.Key == apiVersionsKey {
		s.responseFlexibleFrom = neverFlexible
	}

	s.retainsFrame = !a.ReusesFrame && (hasBytes(reflect.TypeOf(req)) || guard.KeepsTags(a.Key))
	return s, nil
}

func (a *servedAPI) supports(version int16) bool {
	return a.MinVersion <= version && version <= a.MaxVersion
}

// workBytes estimates the working memory of a request: what it takes to decode and handle a body of the given size.
func (a *servedAPI) workBytes(size guard.Size) int64 {
	return int64(size.Bytes) + int64(size.Elements)*int64(a.BytesPerElement)
}

// hasBytes reports whether a type contains byte slices, other than in unknown tagged fields.
func hasBytes(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer:
		return hasBytes(t.Elem())
	case reflect.Slice:
		return t.Elem().Kind() == reflect.Uint8 || hasBytes(t.Elem())
	case reflect.Struct:
		if t == reflect.TypeFor[kmsg.Tags]() {
			return false
		}
		for f := range t.Fields() {
			if hasBytes(f.Type) {
				return true
			}
		}
	}
	return false
}

// header is a request header.
type header struct {
	key, version  int16
	correlationID int32
	clientID      []byte // nil if the client ID is null
}

// parseHeader parses a request header and returns the body after it. The function flexible reports whether an API
// version uses header version 2, which has tagged fields. Other API versions use header version 1.
func parseHeader(frame []byte, flexible func(key, version int16) bool) (h header, body []byte, err error) {
	const fixedBytes = 10 // the API key, version, correlation ID, and the length of the client ID
	if len(frame) < fixedBytes {
		return h, nil, errHeader
	}
	h.key = int16(binary.BigEndian.Uint16(frame))
	h.version = int16(binary.BigEndian.Uint16(frame[2:]))
	h.correlationID = int32(binary.BigEndian.Uint32(frame[4:]))
	clientIDBytes := int(int16(binary.BigEndian.Uint16(frame[8:]))) // negative for null
	body = frame[fixedBytes:]

	if clientIDBytes > len(body) {
		return h, nil, errHeader
	}
	if clientIDBytes >= 0 {
		h.clientID = body[:clientIDBytes:clientIDBytes]
		body = body[clientIDBytes:]
	}

	if !flexible(h.key, h.version) {
		return h, body, nil
	}
	if len(body) > 0 && body[0] == 0 { // no tagged fields, which is the usual case
		return h, body[1:], nil
	}
	body, err = skipHeaderTags(body)
	return h, body, err
}

// skipHeaderTags returns what follows the tagged fields at the start of b (rule CONN-11 in kafka-rules.md).
func skipHeaderTags(b []byte) ([]byte, error) {
	count, b, ok := uvarint(b)
	if !ok || count > maxHeaderTags {
		return nil, errHeader
	}

	for range count {
		_, afterTag, ok := uvarint(b)
		if !ok {
			return nil, errHeader
		}
		size, value, ok := uvarint(afterTag)
		if !ok || int64(size) > int64(len(value)) {
			return nil, errHeader
		}
		b = value[size:]
	}
	return b, nil
}

// uvarint reads an unsigned varint of at most 32 bits, and returns it with the rest of b.
func uvarint(b []byte) (value uint32, rest []byte, ok bool) {
	v, n := binary.Uvarint(b[:min(len(b), binary.MaxVarintLen32)])
	if n <= 0 || v > math.MaxUint32 {
		return 0, nil, false
	}
	return uint32(v), b[n:], true
}

// api returns the API with the given key, or nil if the server doesn't support it.
func (s *Server) api(key int16) *servedAPI {
	if key < 0 || int(key) >= len(s.apis) {
		return nil
	}
	return s.apis[key]
}

// unsupportedError returns the reason for rejecting a request whose API key or version isn't supported.
func (s *Server) unsupportedError(key, version int16) error {
	err := fmt.Errorf("%w: %s version %d", errUnsupported, apiName(key), version)
	if a := s.api(key); a != nil {
		err = fmt.Errorf("%w; this broker supports versions %d to %d", err, a.MinVersion, a.MaxVersion)
	}
	if s.hint == nil {
		return err
	}
	if hint := s.hint(key, version); hint != "" {
		return fmt.Errorf("%w. %s", err, hint)
	}
	return err
}

// apiName returns the name of an API, or its key if the API is unknown.
func apiName(key int16) string {
	if kmsg.RequestForKey(key) == nil {
		return fmt.Sprintf("API key %d", key)
	}
	return kmsg.NameForKey(key)
}

func (s *Server) flexibleRequest(key, version int16) bool {
	a := s.api(key)
	return a != nil && version >= a.requestFlexibleFrom
}

// parseRequest parses the header of a frame. It returns a Request whose Body isn't set yet, the request's API, and the
// body that remains to be decoded.
func (c *Conn) parseRequest(frame []byte, now time.Time) (*Request, *servedAPI, []byte, error) {
	h, body, err := parseHeader(frame, c.srv.flexible)
	if err != nil {
		return nil, nil, nil, err
	}
	if string(h.clientID) != c.clientID || !c.identified { // unlike the assignment, the comparison doesn't allocate
		c.clientID = string(h.clientID)
		c.identify()
	}

	a := c.srv.api(h.key)
	if a == nil {
		return nil, nil, nil, c.srv.unsupportedError(h.key, h.version)
	}
	r := &Request{
		Conn: c, Key: h.key, Version: h.version, CorrelationID: h.correlationID, ClientID: c.clientID,
		HasClientID: h.clientID != nil, Received: now, Bytes: len(frame),
	}
	r.state.flexible = h.version >= a.responseFlexibleFrom
	return r, a, body, nil
}

// decode decodes the request's body into r.Body.
func (r *Request) decode(a *servedAPI, body []byte) (err error) {
	if a.ReusesBody {
		r.Body, _ = a.bodies.Get().(kmsg.Request)
	}
	if r.Body == nil {
		r.Body = kmsg.RequestForKey(r.Key)
	}
	r.Body.SetVersion(r.Version)
	if unsafe, ok := r.Body.(kmsg.UnsafeReadFrom); ok && a.UnsafeStrings {
		err = unsafe.UnsafeReadFrom(body)
	} else {
		err = r.Body.ReadFrom(body)
	}
	if err != nil {
		return fmt.Errorf("%s version %d: %w", a.Name, r.Version, err)
	}
	if r.Key == apiVersionsKey {
		r.Conn.noteSoftware(r)
	}
	return nil
}

// frameAPIKey returns the key of a request's API, or -1.
func frameAPIKey(frame []byte) int16 {
	if len(frame) < 2 {
		return -1
	}
	return int16(binary.BigEndian.Uint16(frame))
}

// frameAPIVersion returns the version of a request, or -1.
func frameAPIVersion(frame []byte) int16 { return frameAPIKey(frame[min(2, len(frame)):]) }
