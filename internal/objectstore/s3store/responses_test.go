package s3store_test

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestAMaintenancePageIsNeverASuccess(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	s, ctx := open(t, objectstore.S3Options{}), t.Context()
	for name, page := range map[string]http.HandlerFunc{
		"HTML": respond(storetest.MaintenancePage), "text": respond("Back soon"), "empty": respond(""),
		"JSON": respond(`{"status": "maintenance"}`), "XML": respond(`<?xml version="1.0"?><Status>down</Status>`),
		"chunked": func(w http.ResponseWriter, _ *http.Request) {
			w.(http.Flusher).Flush()
			fmt.Fprint(w, "Back soon")
		},
		"a file in another bucket": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"0123456789abcdef0123456789abcdef"`)
			w.Header().Set("X-Amz-Request-Id", "1")
			r.Header.Del("If-None-Match")
			http.ServeContent(w, r, "index.html", time.Time{}, strings.NewReader(storetest.MaintenancePage))
		},
	} {
		m.always(page)
		_, getErr := s.Get(ctx, "a/b", 1000)
		_, smallErr := s.Get(ctx, "a/b", 1)
		_, listErr := s.List(ctx, "a")
		for operation, err := range map[string]error{
			"put": s.Put(ctx, "a/b", []byte("data")), "put empty": s.Put(ctx, "a/b", nil),
			"put large": s.Put(ctx, "a/b", make([]byte, 10_000)), "create": s.Create(ctx, "a/b", []byte("data")),
			"get": getErr, "get small": smallErr, "read": s.ReadAt(ctx, "a/b", make([]byte, 4), 0),
			"list": listErr, "delete": s.Delete(ctx, "a/b"),
		} {
			if !errors.Is(err, objectstore.ErrUnexpectedResponse) {
				t.Errorf("%s, %s: got error %v", name, operation, err)
			}
		}
	}
}

// rewriting returns a handler that lets the bucket respond, and then changes the response.
func (m *mockS3) rewriting(change func(*httptest.ResponseRecorder)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		m.serve(response, r)
		change(response)
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w)
	}
}

func TestAResponseWithoutProofIsConfirmedByASecondRequest(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	m.always(m.rewriting(func(r *httptest.ResponseRecorder) {
		r.Header().Set("ETag", `"encrypted"`)
		r.Header().Del("X-Amz-Request-Id")
		if r.Code == http.StatusNoContent {
			r.Code = http.StatusOK
		}
	}))
	s := open(t, objectstore.S3Options{})
	storetest.CheckContract(t, s)
	testkit.Check(t, s.Put(t.Context(), "a/large", make([]byte, 10_000)))

	for name, data := range map[string][]byte{"a/new": {1}, "a/two": {1, 2}, "a/large": make([]byte, 10_001)} {
		m.then(respond(""))
		expect.ErrorContains(t, "Put of "+name, s.Put(t.Context(), name, data), name+" was accepted, but")
	}
	m.then(respond(""))
	expect.ErrorContains(t, "Delete", s.Delete(t.Context(), "a/two"), "can't be confirmed")
}

func TestAListingThatIsCutOffIsRepeated(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	m.objects["our shop/a/1"], m.objects["our shop/a/2"] = nil, nil
	s := open(t, objectstore.S3Options{})
	cut := m.rewriting(func(r *httptest.ResponseRecorder) { r.Body.Truncate(strings.Index(r.Body.String(), "<IsTr")) })
	broken := m.rewriting(func(r *httptest.ResponseRecorder) {
		r.Header().Set("Content-Length", fmt.Sprint(r.Body.Len()))
		r.Body.Truncate(r.Body.Len() / 2)
	})
	m.then(cut, broken, m.serve, broken, cut)
	if got, err := s.List(t.Context(), "a"); len(got) != 2 {
		t.Errorf("got %v, %v", got, err)
	}
	m.then(cut, cut, cut)
	_, err := s.List(t.Context(), "a")
	expect.ErrorContains(t, "List with a truncated response", err, "cut off")
	m.always(respond("<ListBucketResult><Contents><Key>other/1</Key></Contents></ListBucketResult>"))
	_, err = s.List(t.Context(), "a")
	expect.ErrorContains(t, "List with a foreign key", err, "another directory")
}

func TestARangeThatIsNotTheRequestedOneIsRejected(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	s := open(t, objectstore.S3Options{})
	for contentRange, want := range map[string]string{"bytes 0-1/9": "requested range", "bytes 2-5/9": "unexpected EOF"} {
		m.always(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Range", contentRange)
			fmt.Fprint(w, "da")
		})
		expect.ErrorContains(t, "ReadAt", s.ReadAt(t.Context(), "a/b", make([]byte, 4), 2), want)
	}
}

func TestTheChecksumCoversOnlyTheLastAttempt(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	data := []byte(strings.Repeat("0123456789", 50_000))
	m.objects["our shop/a/b"] = data
	m.then(m.rewriting(func(r *httptest.ResponseRecorder) { r.Body.Truncate(200_000) }))
	buf := make([]byte, len(data)-3)
	sum := testkit.Must(open(t, objectstore.S3Options{}).ReadAtWithCRC(t.Context(), "a/b", buf, 3))
	if !bytes.Equal(buf, data[3:]) || sum != crc32.Checksum(buf, crc32.MakeTable(crc32.Castagnoli)) {
		t.Error("wrong bytes or checksum")
	}
}

func TestADownloadFromGoogleCloudStorageCostsOneRequest(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	m.objects["our shop/a/b"] = []byte("data")
	var requests atomic.Int32
	m.always(m.rewriting(func(r *httptest.ResponseRecorder) {
		requests.Add(1)
		r.Header().Del("X-Amz-Request-Id")
		r.Header().Set("X-Goog-Generation", "1")
	}))
	got, err := open(t, objectstore.S3Options{}).Get(t.Context(), "a/b", 10)
	if string(got) != "data" || requests.Load() != 1 {
		t.Errorf("got %q, %v, with %d requests", got, err, requests.Load())
	}
}

func TestAServerMayIgnoreARangeThatIsTheWholeObject(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	m.objects["our shop/a/b"] = []byte("data")
	m.always(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Range")
		m.serve(w, r)
	})
	s, buf := open(t, objectstore.S3Options{}), make([]byte, 4)

	sum := testkit.Must(s.ReadAtWithCRC(t.Context(), "a/b", buf, 0))
	if want := crc32.Checksum([]byte("data"), crc32.MakeTable(crc32.Castagnoli)); string(buf) != "data" || sum != want {
		t.Errorf("got %q with the checksum %x, want data and %x", buf, sum, want)
	}
	expect.ErrorContains(t, "ReadAt of 3 bytes", s.ReadAt(t.Context(), "a/b", make([]byte, 3), 0), "requested range")
	expect.ErrorContains(t, "ReadAt of 5 bytes", s.ReadAt(t.Context(), "a/b", make([]byte, 5), 0), "requested range")
	expect.ErrorContains(t, "ReadAt from position 1", s.ReadAt(t.Context(), "a/b", buf, 1), "requested range")

	m.always(respond("soon")) // a maintenance page of the same length
	if err := s.ReadAt(t.Context(), "a/b", buf, 0); !errors.Is(err, objectstore.ErrUnexpectedResponse) {
		t.Errorf("a page in place of the object: got %v, want ErrUnexpectedResponse", err)
	}
}

func TestRequestsDoNotNameTheirOperation(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	s := open(t, objectstore.S3Options{})
	testkit.Check(t, s.Create(t.Context(), "a/b", []byte("data")))
	testkit.Must(s.Get(t.Context(), "a/b", 100))
	testkit.Must(s.List(t.Context(), "a"))
	testkit.Check(t, s.Delete(t.Context(), "a/b"))
	for _, r := range m.requests {
		if r.URL.Query().Has("x-id") {
			t.Errorf("%s %s has the parameter x-id", r.Method, r.URL)
		}
	}
}
