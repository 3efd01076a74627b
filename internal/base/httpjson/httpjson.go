// Package httpjson writes the JSON responses of the broker's HTTP routes. Responses are never cached, and control
// characters in users' text are escaped, so that curl can't pass them to a terminal.
package httpjson

import (
	"encoding/json"
	"net/http"

	"github.com/kbroker/kbroker/internal/base/text"
)

// Problem is the body of an error response, on all routes whose format isn't defined by another product.
type Problem struct {
	Error string `json:"error"`
}

// Write responds with a value. If the value can't be encoded, it responds with status 500 instead.
func Write(w http.ResponseWriter, status int, value any) {
	document, err := json.Marshal(value)
	if err != nil {
		WriteError(w, http.StatusInternalServerError, err.Error())
		return
	}
	WriteEncoded(w, status, document)
}

// WriteError responds with a Problem.
func WriteError(w http.ResponseWriter, status int, reason string) {
	Write(w, status, Problem{Error: reason})
}

// WriteEncoded responds with a JSON document and a newline.
func WriteEncoded(w http.ResponseWriter, status int, document []byte) {
	WriteBare(w, status, document)
	_, _ = w.Write([]byte{'\n'})
}

// WriteBare responds with a JSON document alone, for routes that emulate a product that sends no newline.
func WriteBare(w http.ResponseWriter, status int, document []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(text.PrintableJSON(document)) // fails only if the client has disconnected
}
