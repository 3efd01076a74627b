package httpjson

import (
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestWriteError_escapes_terminal_control_characters(t *testing.T) {
	w := httptest.NewRecorder()
	WriteError(w, http.StatusConflict, "a\u009b2J")
	if w.Code != http.StatusConflict || w.Body.String() != `{"error":"a\u009b2J"}`+"\n" ||
		w.Header().Get("Content-Type") != "application/json" {
		t.Errorf("the response: got %d %q %v, want 409 and JSON with the control character escaped", w.Code, w.Body,
			w.Header())
	}
}

func TestWrite_a_value_that_cannot_be_encoded_is_a_server_error(t *testing.T) {
	w := httptest.NewRecorder()
	Write(w, http.StatusOK, math.NaN())
	if w.Code != http.StatusInternalServerError {
		t.Errorf("the response: got %d %q, want 500", w.Code, w.Body)
	}
}
