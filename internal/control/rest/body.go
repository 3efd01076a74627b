package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/base/text"
)

// maxBodyBytes limits the JSON body of a call.
const maxBodyBytes = 32 << 20

// jsonBody is a validated body without the white space around it. The zero jsonBody stands for no body.
type jsonBody struct {
	content json.RawMessage
	// isLines is set if content has several values.
	isLines bool
}

// asValue returns the body as one JSON value, or nil. Several values make a list.
func (b jsonBody) asValue() json.RawMessage {
	if !b.isLines {
		return b.content
	}
	var values []any
	for value := range b.elements() {
		values = append(values, value)
	}
	return document(values)
}

// elements iterates over the body as a list, without copying it. A single value is a list of one.
func (b jsonBody) elements() iter.Seq[json.RawMessage] {
	return func(yield func(json.RawMessage) bool) {
		if !b.isLines && bytes.HasPrefix(b.content, []byte("[")) {
			for m := range jsontext.Members(b.content) {
				if !yield(m.Value) {
					return
				}
			}
			return
		}
		if string(b.content) == "null" {
			return
		}
		for value := range jsontext.Values(b.content) {
			if !yield(value) {
				return
			}
		}
	}
}

func isJSON(r *http.Request) bool {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return media == "application/json"
}

// readJSON reads a JSON body. If allowsLines is set, it may have several values.
func readJSON(w http.ResponseWriter, r *http.Request, allowsLines bool) (jsonBody, error) {
	content, err := readInTurn(w, r)
	if err := finishRead(w, err, maxBodyBytes); err != nil || len(bytes.TrimSpace(content)) == 0 {
		return jsonBody{}, err
	}
	// Require JSON to prevent CSRF: any web page can send a cross-site request with a form or text content type.
	if !isJSON(r) {
		return jsonBody{}, &Problem{Status: http.StatusUnsupportedMediaType,
			Text: "the body's content type must be application/json: use curl --json '...' or -H 'Content-Type: " +
				"application/json'"}
	}
	if content, err = text.DecodeBytes(content); err != nil {
		return jsonBody{}, BadRequest("the body isn't text: %v", err)
	}
	if !utf8.Valid(content) {
		return jsonBody{}, checkUTF8("the body", string(content))
	}

	count := 0
	d := jsontext.NewStream(bytes.NewBuffer(content))
	for more := true; more; more = allowsLines && len(bytes.TrimSpace(content[d.InputOffset():])) > 0 {
		if _, err := d.ReadValue(); err != nil {
			return jsonBody{}, BadRequest("the body isn't JSON: %v", jsontext.Cause(err))
		}
		count++
	}
	if _, err := d.ReadToken(); !errors.Is(err, io.EOF) {
		return jsonBody{}, BadRequest("the body has trailing data after its JSON")
	}
	return jsonBody{content: bytes.TrimSpace(content), isLines: count > 1}, nil
}

// readInTurn reads a body of up to maxBodyBytes. A large one first waits for its turn.
func readInTurn(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body := http.MaxBytesReader(w, r.Body, maxBodyBytes)
	var start []byte
	sizeBytes := min(r.ContentLength, maxBodyBytes)
	if sizeBytes <= smallBodyBytes { // or unknown
		var err error
		if start, err = io.ReadAll(io.LimitReader(body, smallBodyBytes+1)); err != nil || len(start) <= smallBodyBytes {
			return start, err
		}
		sizeBytes = maxBodyBytes
	}

	if err := awaitTurn(w, r, sizeBytes); err != nil {
		return nil, err
	}
	all := bytes.NewBuffer(append(make([]byte, 0, sizeBytes+bytes.MinRead), start...)) // it never has to grow
	_, err := all.ReadFrom(body)
	return all.Bytes(), err
}

// finishRead must be called after a body of up to maxBytes has been read. It converts the error of that read.
func finishRead(w http.ResponseWriter, err error, maxBytes int64) error {
	// Clear the read deadline. If it expired during a long call, net/http would cancel the request's context.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	if _, isTooLarge := errors.AsType[*http.MaxBytesError](err); isTooLarge {
		return &Problem{Status: http.StatusRequestEntityTooLarge,
			Text: fmt.Sprintf("the body is larger than %d bytes", maxBytes)}
	}
	if _, isExplained := errors.AsType[*Problem](err); err != nil && !isExplained {
		return BadRequest("the body can't be read: %v", err)
	}
	return err
}
