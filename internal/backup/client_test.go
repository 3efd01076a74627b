package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// handlerTransport serves requests without a socket. A response without a body stands for a refused connection.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if h(w, r); w.Body.Len() == 0 {
		return nil, errors.New("connection refused")
	}
	return w.Result(), nil
}

func testClient(h http.HandlerFunc) *Client {
	return &Client{URL: "http://broker", HTTP: &http.Client{Transport: handlerTransport(h)}, Wait: time.Minute}
}

func TestClientRetriesOnlyWhatMaySucceed(t *testing.T) {
	for _, c := range []struct {
		status               int
		body, want           string
		retried, unavailable bool
	}{
		{200, "", "is not responding", false, false},
		{503, `{"error":"no leader"}`, "no leader (gave up after --wait 1m0s)", true, true},
		{503, "a proxy's page", "status 503", true, false},
		{500, "a proxy's page", "status 500", true, false},
		{200, `{"error":"too old"}`, "too old", false, false},
		{200, "a web server's page", "status 200: a web server's page", false, false},
		{401, "{}", "--user", false, false},
		{403, `{"error":"disabled"}`, "disabled", false, false},
		{404, "not found", "not a kbroker", false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := testClient(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.status)
				fmt.Fprint(w, c.body)
			})
			started := time.Now()
			_, err := client.Point(t.Context(), service.PointRequest{})
			expect.ErrorContains(t, "Point", err, c.want)
			waited := time.Since(started)
			_, unavailable := errors.AsType[*UnavailableError](err)
			if waited >= time.Minute != c.retried || waited > time.Minute+maxBackoff || unavailable != c.unavailable {
				t.Errorf("%+v: waited %v, unavailable %v", c, waited, unavailable)
			}
			expect.ErrorContains(t, "RecordBackup", client.RecordBackup(t.Context(), started), c.want)
			if again := time.Since(started) - waited; again > 2*maxBackoff || again > 0 != c.retried {
				t.Errorf("%+v: the second request waited %v", c, again)
			}
		})
	}
}

func TestClientJoinsALargeBatchAcrossARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		client := testClient(func(w http.ResponseWriter, r *http.Request) {
			var read service.ReadRequest
			testkit.Check(t, json.NewDecoder(r.Body).Decode(&read))
			user, password, _ := r.BasicAuth()
			if requests++; requests == 2 || user+":"+password != "ann:secret" || read.One != (read.Skip > 0) {
				return
			}
			resp := service.Response{Batches: []byte("abcdef")[read.Skip:][:2], More: read.Skip < 4}
			if !resp.More {
				resp.Error, resp.Corrupt = "corrupt", "the next batch"
			}
			service.WriteResponse(w, http.StatusOK, resp)
		})
		client.User, client.Password = "ann", "secret"
		resp := testkit.Must(client.Read(t.Context(), service.ReadRequest{}))
		if string(resp.Batches) != "abcdef" || resp.Corrupt == "" {
			t.Fatalf("got %+v", resp)
		}
	})
}

func TestClientRenewsThePauseUntilItResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		client := testClient(func(_ http.ResponseWriter, r *http.Request) {
			requests = append(requests, r.URL.Path+string(testkit.Must(io.ReadAll(r.Body))))
		})
		resume := client.PauseCompaction(t.Context(), "a")
		time.Sleep(renewInterval * 3 / 2)
		resume()
		time.Sleep(service.PauseLease)
		const pause = `/backup/pause{"holder":"a"`
		if want := []string{pause + "}", pause + "}", pause + `,"resume":true}`}; !slices.Equal(requests, want) {
			t.Fatalf("got %q, want %q", requests, want)
		}
	})
}
