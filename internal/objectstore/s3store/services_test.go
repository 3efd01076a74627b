package s3store_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each mock differs from Amazon S3 in the ways that are known of a service.
func TestOtherServices(t *testing.T) {
	for name, differences := range map[string]func(m *mockS3, w http.ResponseWriter, r *http.Request){
		"Google Cloud Storage": func(m *mockS3, w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.Header.Get("Authorization"), "accept-encoding") { // it has been rewritten
				s3Error(http.StatusForbidden, "SignatureDoesNotMatch")(w, r)
				return
			}
			r.Header.Del("If-None-Match")
			m.rewriting(func(response *httptest.ResponseRecorder) {
				response.Header().Del("X-Amz-Request-Id")
				if response.Body.Len() == 0 && r.Method != http.MethodGet {
					response.Header().Set("Content-Type", "text/html; charset=UTF-8")
				}
			})(w, r)
		},
		"Cloudflare R2": func(m *mockS3, w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Accept-Encoding") != "identity" { // the response would be compressed
				s3Error(http.StatusBadRequest, "Compressed")(w, r)
				return
			}
			m.rewriting(func(response *httptest.ResponseRecorder) { response.Header().Del("X-Amz-Request-Id") })(w, r)
		},
		"Backblaze B2": func(m *mockS3, w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("If-None-Match")+r.Header.Get("X-Amz-Trailer")+r.Header.Get("X-Amz-Checksum-Crc32") != "" {
				s3Error(http.StatusNotImplemented, "NotImplemented")(w, r)
				return
			}
			m.serve(w, r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, _ := startMock(t, (*httptest.Server).Start)
			setKeys(t)
			m.always(func(w http.ResponseWriter, r *http.Request) { differences(m, w, r) })
			m.then(s3Error(http.StatusServiceUnavailable, "SlowDown")) // a retry is signed again
			storetest.CheckContract(t, open(t, objectstore.S3Options{}))
		})
	}
}

func TestS3ExpressUsesSessionsAndCRCs(t *testing.T) {
	const bucket = "tier--use1-az4--x-s3"
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	m.always(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		crc := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body)))
		switch query := r.URL.Query(); {
		case query.Has("session"):
			fmt.Fprint(w, "<CreateSessionResult><Credentials><AccessKeyId>k</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
				"<SessionToken>session</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials>"+
				"</CreateSessionResult>")
		case r.Header.Get("X-Amz-S3session-Token") != "session":
			s3Error(http.StatusForbidden, "AccessDenied")(w, r)
		case r.Header.Get("Content-MD5") != "", query.Has("list-type") && !strings.HasSuffix(query.Get("prefix"), "/"):
			s3Error(http.StatusNotImplemented, "NotImplemented")(w, r)
		case r.Method == http.MethodPut && r.Header.Get("X-Amz-Checksum-Crc32") != crc:
			s3Error(http.StatusBadRequest, "BadDigest")(w, r)
		default:
			r.URL.Path = strings.Replace(r.URL.Path, bucket, "bucket", 1)
			r.Body = io.NopCloser(bytes.NewReader(body))
			r.Header.Set("Content-MD5", contentMD5(body))
			m.rewriting(func(response *httptest.ResponseRecorder) {
				if r.Method == http.MethodPut {
					response.Header().Set("ETag", `"random"`)
					response.Header().Set("X-Amz-Checksum-Crc32", crc)
				}
			})(w, r)
		}
	})
	storetest.CheckContract(t, testkit.Must(s3store.Open(t.Context(), "s3://"+bucket, objectstore.S3Options{})))
}

func TestARotatedCredentialsFileIsReadAgain(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	file := os.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	testkit.WriteFile(t, file, "[default]\naws_access_key_id=old\naws_secret_access_key=secret\n")
	s := open(t, objectstore.S3Options{})
	for _, step := range []struct{ contents, want string }{
		{"[default]\naws_access_key_id=new\n", "old"}, // the file is half written
		{"[default]\naws_access_key_id=new\naws_secret_access_key=secret\n", "new"},
	} {
		testkit.WriteFile(t, file, step.contents)
		testkit.Check(t, s.Put(t.Context(), "a/b", nil))
		if got := m.lastHeader("Authorization"); !strings.Contains(got, "Credential="+step.want+"/") {
			t.Errorf("the request was signed with %s, want the key %s", got, step.want)
		}
	}
}

func TestTheDefaultsModeDoesNotRemoveTheTimeout(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	setKeys(t)
	t.Setenv("AWS_DEFAULTS_MODE", "standard")
	t.Setenv("AWS_MAX_ATTEMPTS", "1")
	m.then(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-time.After(10 * time.Second):
		}
	})
	_, err := open(t, objectstore.S3Options{IdleTimeout: 50 * time.Millisecond}).Get(t.Context(), "a/b", 1)
	expect.ErrorContains(t, "Get from a stalled service", err, "timeout")
}
