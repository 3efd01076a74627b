// Package rest serves typed calls over HTTP. A Route is built from a function that takes a struct and returns one:
//
//	rest.Call("POST", "/topics/{topic}/empty", "Removes a topic's records.", c.Empty)
//
// The argument's fields are filled, by their json names, from the path parameters in braces, the query and the JSON
// body. A field with the tag rest:"body" takes the whole body. Durations are strings such as "5s" or "PT5S". A single
// object is accepted in place of a list. Unknown fields are rejected with a list of the valid ones. An error of type
// Problem determines the HTTP status.
//
// Package openapi generates the OpenAPI document from the same routes, so the document always matches what is served.
package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
)

// Route is one HTTP endpoint.
type Route struct {
	// Method and Path use the syntax of http.ServeMux.
	Method, Path string
	// Summary is a one-sentence description.
	Summary string
	// In and Out are the types of the argument and the result. Out is nil if the result isn't JSON.
	In, Out reflect.Type
	// Media is the media type of a result that isn't JSON.
	Media string
	// Upload is the media type of a body that isn't JSON, or empty.
	Upload string
	// Events is set if clients that accept text/event-stream get a stream of events.
	Events bool
	serve  func(w http.ResponseWriter, r *http.Request) error
}

// Call builds a Route from a function.
func Call[In, Out any](method, path, summary string, do func(context.Context, In) (Out, error)) Route {
	return Route{Method: method, Path: path, Summary: summary, In: reflect.TypeFor[In](), Out: reflect.TypeFor[Out](),
		serve: func(w http.ResponseWriter, r *http.Request) error {
			in, err := argument[In](w, r)
			if err != nil {
				return err
			}
			out, err := do(r.Context(), in)
			if err != nil {
				return err
			}
			return writeJSON(w, http.StatusOK, out)
		}}
}

// Stream builds a Route from a function that writes the response itself, for example a file. Once the function has
// started writing, an error can no longer change the response's status.
func Stream[In any](method, path, summary, media string,
	do func(w http.ResponseWriter, r *http.Request, in In) error) Route {
	return Route{Method: method, Path: path, Summary: summary, In: reflect.TypeFor[In](), Media: media,
		serve: func(w http.ResponseWriter, r *http.Request) error {
			in, err := argument[In](w, r)
			if err != nil {
				return err
			}
			return do(w, r, in)
		}}
}

// Upload builds a Route from a function that also takes a file. The file is the request body, regardless of its
// content type. The file is empty if there is no body, or if the body is JSON. limit returns the file's current maximum
// size, and a text that explains it.
func Upload[In, Out any](method, path, summary, media string, limit func() (maxBytes int64, text string),
	do func(ctx context.Context, in In, file []byte) (Out, error)) Route {
	return Route{Method: method, Path: path, Summary: summary, In: reflect.TypeFor[In](), Out: reflect.TypeFor[Out](),
		Upload: media,
		serve: func(w http.ResponseWriter, r *http.Request) error {
			var file []byte
			var err error
			if !isJSON(r) {
				if file, err = readUpload(w, r, limit); err != nil {
					return err
				}
				r.Body = http.NoBody
			}
			in, err := argument[In](w, r)
			if err != nil {
				return err
			}
			out, err := do(r.Context(), in, file)
			if err != nil {
				return err
			}
			return writeJSON(w, http.StatusOK, out)
		}}
}

// readUpload reads a file. If the request declares a size above the limit, it reads nothing.
func readUpload(w http.ResponseWriter, r *http.Request, limit func() (maxBytes int64, text string)) ([]byte, error) {
	maxBytes, text := limit()
	tooLarge := &Problem{Status: http.StatusRequestEntityTooLarge,
		Text: fmt.Sprintf("the body is larger than %d bytes. %s", maxBytes, text)}
	if r.ContentLength > maxBytes {
		return nil, tooLarge
	}
	file, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBytes))
	err = finishRead(w, err, maxBytes)
	if p, ok := errors.AsType[*Problem](err); ok && p.Status == tooLarge.Status {
		return nil, tooLarge
	}
	return file, err
}

// Nothing is the argument type of calls without an argument, and the result type of calls without a result.
type Nothing struct{}

// Problem is an error with an HTTP status. Its text tells the user what to do.
type Problem struct {
	Status int
	Text   string
	// Allowed lists the valid values, if they can be listed.
	Allowed []string
	// State describes what the call found instead of what was expected, such as the group that a wait timed out on. It may
	// be nil.
	State any
}

func (p *Problem) Error() string { return p.Text }

// Explain returns an error's message, followed by the valid values if it is a Problem that lists them.
func Explain(err error) string {
	if p, ok := errors.AsType[*Problem](err); ok && len(p.Allowed) > 0 {
		return err.Error() + ": must be one of " + strings.Join(p.Allowed, ", ")
	}
	return err.Error()
}

// BadRequest returns a Problem with status 400.
func BadRequest(format string, args ...any) *Problem {
	return &Problem{Status: http.StatusBadRequest, Text: fmt.Sprintf(format, args...)}
}

// NotFound returns a Problem with status 404 for a resource that doesn't exist. allowed lists the existing resources.
func NotFound(what string, allowed []string) *Problem {
	return &Problem{Status: http.StatusNotFound, Text: "there is no " + what, Allowed: allowed}
}
