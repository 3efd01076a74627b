package httpapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestServer_lets_waiting_calls_respond_on_shutdown(t *testing.T) {
	s := newServer(t, Deps{Control: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusOK)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		_, _ = io.WriteString(w, "bye")
	})})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Check(t, err)
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, l) }()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + l.Addr().String() + "/v1/wait")
	testkit.Check(t, err)
	defer resp.Body.Close()
	stop()
	if answer, err := io.ReadAll(resp.Body); err != nil || string(answer) != "bye" {
		t.Errorf("got %q, %v", answer, err)
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
}
