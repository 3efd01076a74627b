package s3store_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// assumeRole starts a token service whose sessions have the keys session-1, session-2 and so on. The first session
// lasts for firstLifetime, and the others for an hour.
func assumeRole(t *testing.T, firstLifetime time.Duration) {
	var sessions atomic.Int32
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		session, lifetime := sessions.Add(1), time.Hour
		if session == 1 {
			lifetime = firstLifetime
		}
		fmt.Fprintf(w, "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"+
			"<AccessKeyId>session-%d</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>t</SessionToken>"+
			"<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult>"+
			"</AssumeRoleWithWebIdentityResponse>", session, time.Now().Add(lifetime).UTC().Format(time.RFC3339))
	}))
	t.Cleanup(sts.Close)
	t.Setenv("AWS_ENDPOINT_URL_STS", sts.URL)
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backup")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", testkit.TempFile(t, "token", "token"))
}

func (m *mockS3) wantSignedBy(t *testing.T, key string) {
	t.Helper()
	if got := m.lastHeader("Authorization"); !strings.Contains(got, "Credential="+key+"/") {
		t.Errorf("the last request was signed with %s, want the key %s", got, key)
	}
}

func TestARoleIsRenewedBeforeItsSessionEnds(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	assumeRole(t, 4*time.Minute)
	s := open(t, objectstore.S3Options{})
	for range 3 {
		testkit.Check(t, s.Put(t.Context(), "a/b", []byte("data")))
	}
	m.wantSignedBy(t, "session-2")
}

// The server's clock may be ahead of ours.
func TestARequestWithAnExpiredSessionIsRepeatedWithANewOne(t *testing.T) {
	m, _ := startMock(t, (*httptest.Server).Start)
	assumeRole(t, time.Hour)
	s := open(t, objectstore.S3Options{})

	m.then(s3Error(http.StatusBadRequest, "ExpiredToken"))
	testkit.Check(t, s.Put(t.Context(), "a/b", []byte("data")))
	m.wantSignedBy(t, "session-2")

	m.then(s3Error(http.StatusBadRequest, "ExpiredToken"))
	if got := testkit.Must(s.Get(t.Context(), "a/b", 100)); string(got) != "data" {
		t.Errorf("the object has %q, want data", got)
	}
	m.wantSignedBy(t, "session-3")
}
