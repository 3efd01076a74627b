package tlshint

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestTransport_adds_the_hint_that_applies(t *testing.T) {
	rejection := strings.Repeat("invalid request ", maxRejectionBytes)
	serve := func(start func(*httptest.Server), handler http.HandlerFunc) string {
		server := httptest.NewUnstartedServer(handler)
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		start(server)
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	rejectWith := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, http.StatusBadRequest) }
	}
	plain := serve((*httptest.Server).Start, rejectWith(rejection))
	encrypted := serve((*httptest.Server).StartTLS, rejectWith(rejection))
	nginx := serve((*httptest.Server).Start, rejectWith("400 The plain HTTP request was sent to HTTPS port"))
	java := serve((*httptest.Server).Start, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		io.WriteString(conn, "\x15\x03\x03\x00\x02\x02P")
		conn.Close()
	})

	hints := Hints{Enable: "Enable", Disable: "Disable", Trust: "Trust"}
	client := http.Client{Transport: Transport{&http.Transport{}, hints}}
	defer client.CloseIdleConnections()
	for url, want := range map[string]string{
		"http://" + plain:      rejection + "\n",
		"http://" + encrypted:  "requires TLS. Enable",
		"http://" + nginx:      "requires TLS. Enable",
		"http://" + java:       "requires TLS. Enable",
		"https://" + plain:     "doesn't use TLS. Disable",
		"https://" + encrypted: ". Trust",
	} {
		var got string
		if response, err := client.Get(url); err != nil {
			got = err.Error()
		} else {
			body, _ := io.ReadAll(response.Body)
			response.Body.Close()
			got = string(body)
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("GET %s: got %.200q, want %.200q at its end", url, got, want)
		}
	}
}
