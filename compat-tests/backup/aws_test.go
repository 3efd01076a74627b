package backup

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// mockAWS is a bucket and the services that issue credentials, on one loopback port. It is also the commands' HTTP
// proxy, so that it gets the requests for any host name and none is resolved.
type mockAWS struct {
	mu      sync.Mutex
	objects map[string][]byte
	// seen has the host, first directory, access key and session token of the requests for the bucket.
	seen map[string]bool
}

const (
	mockCredentials = `{"Code": "Success", "AccessKeyId": "%s", "SecretAccessKey": "secret", "Token": "session",
		"Expiration": "2100-01-01T00:00:00Z"}`
	mockRole = "/latest/meta-data/iam/security-credentials/"
)

func (m *mockAWS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch path := r.URL.Path; {
	case r.Header.Get("X-Amz-Content-Sha256") != "":
		m.serveBucket(w, r)
	case path == "/latest/api/token" && r.Method == http.MethodPut:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "v2")
	case path == mockRole && r.Header.Get("X-Aws-Ec2-Metadata-Token") == "v2":
		fmt.Fprint(w, "backup")
	case path == mockRole+"backup" && r.Header.Get("X-Aws-Ec2-Metadata-Token") == "v2":
		fmt.Fprintf(w, mockCredentials, "instance")
	case path == "/container" && r.Header.Get("Authorization") == "pod-token":
		fmt.Fprintf(w, mockCredentials, "container")
	case r.PostFormValue("WebIdentityToken") == "pod-token":
		fmt.Fprint(w, "<AssumeRoleWithWebIdentityResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\">"+
			"<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>web</AccessKeyId><SecretAccessKey>secret"+
			"</SecretAccessKey><SessionToken>session</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>"+
			"</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>")
	default:
		w.WriteHeader(http.StatusForbidden)
	}
}

func (m *mockAWS) serveBucket(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, key, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	key, _, _ = strings.Cut(key, "/")
	name, pathStyle := strings.CutPrefix(r.URL.Path, "/nightly")
	name = strings.TrimPrefix(name, "/")
	m.seen[fmt.Sprintf("%s path-style=%t %s %s", r.Host, pathStyle, key, r.Header.Get("X-Amz-Security-Token"))] = true
	switch data, exists := m.objects[name]; {
	case r.URL.Query().Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult><Name>nightly</Name>")
		for _, name := range slices.Sorted(maps.Keys(m.objects)) {
			if strings.HasPrefix(name, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>2100-01-01T00:00:00Z</LastModified>"+
					"</Contents>", name, len(m.objects[name]))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case r.Method == http.MethodPut:
		m.objects[name], _ = io.ReadAll(r.Body)
	case r.Method == http.MethodDelete:
		delete(m.objects, name)
		w.WriteHeader(http.StatusNoContent)
	case exists:
		_, _ = w.Write(data)
	default:
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, "<Error><Code>NoSuchKey</Code></Error>")
	}
}

func TestRolesAndAddressing(t *testing.T) {
	b := proc.Start(t, append(flags(), "--topic", "orders")...)
	run(t, "produce", "orders", "one", "--broker", b.Addr)
	token := testkit.TempFile(t, "token", "pod-token")
	for _, c := range []struct {
		name, addressing, want string
		env                    []string
	}{
		{"instance role", "virtual", "nightly.s3.invalid path-style=false instance session",
			[]string{"AWS_EC2_METADATA_DISABLED=false"}},
		{"container role", "path", "s3.invalid path-style=true container session",
			[]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI=MOCK/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + token}},
		{"web identity", "virtual", "nightly.s3.invalid path-style=false web session",
			[]string{"AWS_ROLE_ARN=arn:aws:iam::123456789012:role/backup", "AWS_WEB_IDENTITY_TOKEN_FILE=" + token}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := &mockAWS{objects: map[string][]byte{}, seen: map[string]bool{}}
			server := httptest.NewServer(m)
			defer server.Close()
			storetest.IsolateAWS(t)
			for _, variable := range append([]string{"AWS_ENDPOINT_URL_S3=http://s3.invalid", "AWS_ENDPOINT_URL_STS=MOCK",
				"AWS_EC2_METADATA_SERVICE_ENDPOINT=MOCK", "HTTP_PROXY=MOCK", "HTTPS_PROXY=MOCK", "NO_PROXY=", "no_proxy="},
				c.env...) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, strings.Replace(value, "MOCK", server.URL, 1))
			}
			const location = "s3://nightly/kbroker"
			run(t, "backup", location, "--http", b.HTTP, "--s3-addressing", c.addressing)
			restoreInto(t, proc.New(t), location, "--s3-addressing", c.addressing)
			m.mu.Lock()
			defer m.mu.Unlock()
			if got := slices.Collect(maps.Keys(m.seen)); !slices.Equal(got, []string{c.want}) {
				t.Errorf("the bucket got requests with %q, want %q", got, c.want)
			}
		})
	}
}

func TestTieredStorageSendsTheEncryptionHeaders(t *testing.T) {
	bucket := &mockAWS{objects: map[string][]byte{}, seen: map[string]bool{}}
	var encryption atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			const sse = "X-Amz-Server-Side-Encryption"
			encryption.Store(r.Header.Get(sse) + " " + r.Header.Get(sse+"-Aws-Kms-Key-Id"))
		}
		bucket.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	storetest.IsolateAWS(t)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	b := proc.Start(t, "--tiered-storage", "s3://nightly/tier", "--tiered-storage-sse-kms-key-id", "my-key")
	testkit.CreateTopic(t, client(t, b.Addr), "orders", 1, 1, "remote.storage.enable=true")
	testkit.Await(t, patience, "an upload", func() bool { return encryption.Load() != nil })
	if got := encryption.Load(); got != "aws:kms my-key" {
		t.Errorf("the encryption headers are %q", got)
	}
}
