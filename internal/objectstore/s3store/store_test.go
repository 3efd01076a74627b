package s3store_test

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// mockS3 is a bucket named "bucket" on loopback. Like a bucket with Object Lock, it requires a checksum. Its listings
// have one object on each page.
type mockS3 struct {
	mu       sync.Mutex
	objects  map[string][]byte
	requests []*http.Request
	// next handle the next requests, one each.
	next []http.HandlerFunc
	// otherwise, if not nil, handles all later requests in place of the bucket.
	otherwise http.HandlerFunc
}

func s3Error(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>text</Message></Error>", code)
	}
}

func contentMD5(body []byte) string {
	sum := md5.Sum(body)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func respond(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

func (m *mockS3) then(handlers ...http.HandlerFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.next = handlers
}

func (m *mockS3) always(handler http.HandlerFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.otherwise = handler
}

func (m *mockS3) lastHeader(name string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests[len(m.requests)-1].Header.Get(name)
}

func (m *mockS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	m.requests = append(m.requests, r)
	handler := m.serve
	if m.otherwise != nil {
		handler = m.otherwise
	}
	if len(m.next) > 0 {
		handler, m.next = m.next[0], m.next[1:]
	}
	m.mu.Unlock()
	handler(w, r)
}

func (m *mockS3) serve(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key, query := strings.TrimPrefix(r.URL.Path, "/bucket/"), r.URL.Query()
	data, exists := m.objects[key]
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("X-Amz-Request-Id", "1")
	switch {
	case query.Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult><Name>bucket</Name>")
		for _, key := range slices.Sorted(maps.Keys(m.objects)) {
			if strings.HasPrefix(key, query.Get("prefix")) && key > query.Get("continuation-token") {
				fmt.Fprintf(w, "<Contents><Key>%[1]s</Key><Size>%[2]d</Size><LastModified>2026-01-01T00:00:00Z</LastModified>"+
					"</Contents><IsTruncated>true</IsTruncated><NextContinuationToken>%[1]s</NextContinuationToken>",
					key, len(m.objects[key]))
				break
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") != contentMD5(body):
		s3Error(http.StatusBadRequest, "BadDigest")(w, r)
	case r.Method == http.MethodPut && exists && r.Header.Get("If-None-Match") == "*":
		s3Error(http.StatusPreconditionFailed, "PreconditionFailed")(w, r)
	case r.Method == http.MethodPut:
		m.objects[key] = body
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
	case !exists:
		s3Error(http.StatusNotFound, "NoSuchKey")(w, r)
	case r.Method == http.MethodDelete:
		delete(m.objects, key)
		w.WriteHeader(http.StatusNoContent)
	default:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
	}
}

// startMock starts a bucket and points the SDK at it. It sets no credentials.
func startMock(t *testing.T, start func(*httptest.Server)) (*mockS3, *httptest.Server) {
	storetest.IsolateAWS(t)
	m := &mockS3{objects: map[string][]byte{}}
	server := httptest.NewUnstartedServer(m)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	start(server)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL+"\n")
	return m, server
}

func setKeys(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "static-key\n")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret\n")
}

func open(t *testing.T, o objectstore.S3Options) *s3store.Store {
	o.MaxBackoff = time.Millisecond
	return testkit.Must(s3store.Open(t.Context(), "s3://bucket//our shop/", o))
}

func TestS3(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	t.Setenv("AWS_REGION", "eu-west-1\n")
	m.objects["our shop/a/"] = nil
	storetest.CheckContract(t, open(t, objectstore.S3Options{}))
	if _, ok := m.objects["our shop/a/two"]; !ok || !strings.Contains(m.lastHeader("Authorization"), "/eu-west-1/") {
		t.Fatalf("the keys are %q, the signature is %s", slices.Collect(maps.Keys(m.objects)), m.lastHeader("Authorization"))
	}
	testkit.Check(t, open(t, objectstore.S3Options{KMSKeyID: "my-key"}).Put(t.Context(), "a/b", nil))
	const sse = "X-Amz-Server-Side-Encryption"
	if got := m.lastHeader(sse) + " " + m.lastHeader(sse+"-Aws-Kms-Key-Id"); got != "aws:kms my-key" {
		t.Fatalf("the encryption headers are %q", got)
	}
}

func TestS3Failures(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	s, ctx := open(t, objectstore.S3Options{}), t.Context()

	m.then(m.serve, s3Error(503, "SlowDown"), s3Error(429, "TooMany"), s3Error(409, "ConditionalRequestConflict"),
		func(w http.ResponseWriter, r *http.Request) { // the write succeeds, but its response is lost
			m.serve(httptest.NewRecorder(), r)
			s3Error(500, "InternalError")(w, r)
		})
	testkit.Check(t, s.Create(ctx, "a/b", []byte("data")))

	m.then(s3Error(404, "NoSuchKey")) // another process creates the object just after this response
	expect.ErrorContains(t, "Create of an existing object", s.Create(ctx, "a/b", []byte("else")), "already exists")

	breakOff := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "4")
		fmt.Fprint(w, "da")
	}
	m.then(breakOff, breakOff)
	if got := string(testkit.Must(s.Get(ctx, "a/b", 4))); got != "data" {
		t.Errorf("got %q after two broken downloads", got)
	}
	m.then(breakOff, breakOff, breakOff)
	_, err := s.Get(ctx, "a/b", 4)
	expect.ErrorContains(t, "Get with truncated responses", err, "unexpected EOF")

	m.then(s3Error(403, "AccessDenied"))
	expect.ErrorContains(t, "a denied Put", s.Put(ctx, "a/b", nil),
		"writing s3://bucket/our shop/a/b: 403 AccessDenied: text")
	m.then(s3Error(404, "NoSuchBucket"))
	expect.ErrorContains(t, "Delete in a missing bucket", s.Delete(ctx, "a/b"), "NoSuchBucket")
	for _, full := range []http.HandlerFunc{s3Error(507, "XMinioStorageFull"), s3Error(403, "QuotaExceeded")} {
		m.then(full)
		if err := s.Put(ctx, "a/b", nil); !errors.Is(err, objectstore.ErrNoSpace) {
			t.Errorf("got %v, want ErrNoSpace", err)
		}
	}
	m.then(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
		s3Error(301, "PermanentRedirect")(w, r)
	})
	expect.ErrorContains(t, "Put in another region", s.Put(ctx, "a/b", nil), "AWS_REGION=eu-north-1")

	m.then(respond("da"), respond("da"), respond("da"))
	buf := make([]byte, 4)
	expect.ErrorContains(t, "ReadAt without range support", s.ReadAt(ctx, "a/b", buf, 2), "range requests")
	ranged := func(h http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Range", "bytes 2-5/6")
			h(w, r)
		}
	}
	m.then(ranged(breakOff), ranged(respond("data")))
	if err := s.ReadAt(ctx, "a/b", buf, 2); err != nil || string(buf) != "data" {
		t.Errorf("a range whose first download breaks off: %q, %v", buf, err)
	}
	m.then(ranged(breakOff), ranged(breakOff), ranged(breakOff))
	expect.ErrorContains(t, "ReadAt with a short response", s.ReadAt(ctx, "a/b", buf, 2), "unexpected EOF")
	m.then(ranged(respond("too long")))
	expect.ErrorContains(t, "ReadAt with a long response", s.ReadAt(ctx, "a/b", buf, 2), "more than 4 bytes")
	m.then(respond("<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"))
	_, err = s.List(ctx, "a")
	expect.ErrorContains(t, "List without a continuation token", err, "continuation token")
}

func TestS3GivesUpOnAnUnresponsiveServer(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	t.Setenv("AWS_MAX_ATTEMPTS", "2")
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	m.then(hang, hang, hang)
	_, err := open(t, objectstore.S3Options{IdleTimeout: 50 * time.Millisecond}).Get(t.Context(), "a/b", 1)
	expect.ErrorContains(t, "Get without a response", err, "timeout")
}

func TestS3TrustsTheCABundle(t *testing.T) {
	_, server := startMock(t, (*httptest.Server).StartTLS)
	setKeys(t)
	expect.ErrorContains(t, "Put with an invalid CA bundle",
		open(t, objectstore.S3Options{}).Put(t.Context(), "a/b", nil), "AWS_CA_BUNDLE")
	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	t.Setenv("AWS_CA_BUNDLE", testkit.TempFile(t, "ca.pem", bundle))
	testkit.Check(t, open(t, objectstore.S3Options{}).Put(t.Context(), "a/b", []byte("data")))
}

func TestS3FindsCredentials(t *testing.T) {
	for name, setUp := range map[string]func(t *testing.T, m *mockS3, url string){
		"profile": func(t *testing.T, _ *mockS3, _ string) {
			t.Setenv("AWS_PROFILE", "nightly")
			testkit.WriteFile(t, os.Getenv("AWS_SHARED_CREDENTIALS_FILE"),
				"[nightly]\naws_access_key_id=found\naws_secret_access_key=secret\n")
		},
		"web identity": func(t *testing.T, m *mockS3, url string) {
			t.Setenv("AWS_ENDPOINT_URL_STS", url)
			t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backup")
			t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", testkit.TempFile(t, "token", "token"))
			m.then(respond("<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>" +
				"<AccessKeyId>found</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>t</SessionToken>" +
				"<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult>" +
				"</AssumeRoleWithWebIdentityResponse>"))
		},
		"container role": func(t *testing.T, m *mockS3, url string) {
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url+"/credentials")
			m.then(respond(`{"AccessKeyId": "found", "SecretAccessKey": "secret"}`))
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, server := startMock(t, (*httptest.Server).Start)
			setUp(t, m, server.URL)
			testkit.Check(t, open(t, objectstore.S3Options{}).Put(t.Context(), "a/b", nil))
			if got := m.lastHeader("Authorization"); !strings.Contains(got, "Credential=found/") {
				t.Fatalf("the request was signed with %s", got)
			}
		})
	}
	startMock(t, (*httptest.Server).Start)
	expect.ErrorContains(t, "Put without credentials", open(t, objectstore.S3Options{}).Put(t.Context(), "a/b", nil),
		"no usable AWS credentials")
}

func TestOpenS3RejectsBadSettings(t *testing.T) {
	startMock(t, (*httptest.Server).Start)
	rejects := func(location string, o objectstore.S3Options, words string) {
		t.Helper()
		_, err := s3store.Open(t.Context(), location, o)
		expect.ErrorContains(t, "opening "+location, err, words)
	}
	rejects("s3://", objectstore.S3Options{}, "bucket name")
	rejects("s3://localhost:9000/bucket", objectstore.S3Options{}, "AWS_ENDPOINT_URL")
	rejects("s3://bucket", objectstore.S3Options{Addressing: "dns"}, "path or virtual")
	rejects("s3://bucket", objectstore.S3Options{Encryption: "yes"}, "AES256")
	rejects("s3://bucket", objectstore.S3Options{Encryption: "AES256", KMSKeyID: "k"}, "KMS key")
	t.Setenv("AWS_ENDPOINT_URL", "localhost:9000")
	rejects("s3://bucket", objectstore.S3Options{}, "must be a URL")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	rejects("s3://bucket", objectstore.S3Options{}, "Set both")
}
