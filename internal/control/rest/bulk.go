package rest

import (
	"bytes"
	"context"
	"iter"
	"net/http"
	"reflect"
	"time"

	"github.com/kbroker/kbroker/internal/base/httpjson"
	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	// A Bulk route sends its response in chunks of bulkChunkBytes. A client that doesn't take one within bulkWriteTimeout
	// is disconnected, because other calls may be waiting for its turn.
	bulkChunkBytes   = 64 << 10
	bulkWriteTimeout = time.Minute
)

// Bulk is like Call, for a function whose body and result are lists that may be too long to hold as Go values and as
// JSON. The argument's body field stays empty: the function gets its elements one at a time instead.
func Bulk[In, Element, Out any](method, path, summary string,
	do func(context.Context, In, iter.Seq2[Element, error]) ([]Out, error)) Route {
	return Route{Method: method, Path: path, Summary: summary, In: reflect.TypeFor[In](), Out: reflect.TypeFor[[]Out](),
		serve: func(w http.ResponseWriter, r *http.Request) error {
			body, err := readJSON(w, r, true)
			if err != nil {
				return err
			}
			in, err := argumentFrom[In](nil, r)
			if err != nil {
				return err
			}
			out, err := do(r.Context(), in, func(yield func(Element, error) bool) {
				for given := range body.elements() {
					if !yield(Unmarshal[Element](given)) {
						return
					}
				}
			})
			if err != nil {
				return err
			}
			streamList(w, out)
			return nil
		}}
}

// streamList responds with a list. If that fails, the response lacks its end, and so isn't valid JSON.
func streamList[T any](w http.ResponseWriter, list []T) {
	httpjson.WriteBare(w, http.StatusOK, []byte("["))
	var chunk bytes.Buffer
	flush := func() error {
		defer chunk.Reset()
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(bulkWriteTimeout))
		_, err := w.Write(text.PrintableJSON(chunk.Bytes()))
		return err
	}
	for i := range list {
		if i > 0 {
			chunk.WriteByte(',')
		}
		err := write(&chunk, reflect.ValueOf(&list[i]))
		if err == nil && chunk.Len() >= bulkChunkBytes {
			err = flush()
		}
		if err != nil {
			return
		}
	}
	if flush() == nil {
		_, _ = w.Write([]byte("]\n"))
	}
}
