package httpauth

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
)

func refuse(w http.ResponseWriter, status int, reason string) { http.Error(w, reason, status) }

var served = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

func TestGuard(t *testing.T) {
	const chrome = "User-Agent: Mozilla/5.0 (X11) Chrome/140|Accept-Language: en"
	d := New(Config{Names: []string{"Kafka.example.com", "*.dev.example.com"}})
	for _, c := range []struct {
		name, method, host, headers string
		want                        int
	}{
		{"curl under any name", "POST", "b1.example.org:9644", "User-Agent: curl/8", 200},
		{"Node under any name", "POST", "b1.example.org", "User-Agent: node|Accept-Language: *|Sec-Fetch-Mode: cors", 200},
		{"PowerShell", "POST", "b1.example.org", "User-Agent: Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4", 200},
		{"the page itself", "POST", "localhost:9644", chrome + "|Origin: http://localhost:9644", 200},
		{"the page at an address", "POST", "[fd00::1]:9644", chrome + "|Origin: http://[fd00::1]:9644", 200},
		{"the page in a compose network", "POST", "kafka:9644", chrome + "|Origin: http://kafka:9644", 200},
		{"the page under its name", "GET", "kafka.EXAMPLE.com.:9644", chrome, 200},
		{"the page below a domain", "GET", "a.dev.example.com", chrome, 200},
		{"the page behind a proxy", "POST", "10.0.0.1:9644", "Origin: https://x.example|Sec-Fetch-Site: same-origin", 200},
		{"a developer's own page", "POST", "127.0.0.1:9644", chrome + "|Origin: http://localhost:3000", 200},
		{"a link from a chat", "GET", "localhost:9644", "Sec-Fetch-Site: cross-site|Sec-Fetch-Dest: document", 200},
		{"a page on localhost, a broker elsewhere", "POST", "10.0.0.1:9644", "Origin: http://localhost:3000", 403},
		{"a page at an address", "POST", "localhost:9644", chrome + "|Origin: http://203.0.113.7", 403},
		{"a page at another port", "POST", "127.0.0.1:9644", chrome + "|Origin: http://127.0.0.1:8000", 403},
		{"a page of a site", "POST", "localhost:9644", chrome + "|Origin: https://site.example", 403},
		{"a file or a sandbox", "POST", "localhost:9644", chrome + "|Origin: null", 403},
		{"a picture in a site", "GET", "localhost:9644", "Sec-Fetch-Site: cross-site|Sec-Fetch-Dest: image", 403},
		{"a frame in a site", "GET", "localhost:9644", "Sec-Fetch-Site: cross-site|Sec-Fetch-Dest: iframe", 403},
		{"a site's name that points here", "GET", "site.example:9644", chrome, 403},
		{"the same, changing", "POST", "site.example:9644", chrome + "|Origin: http://site.example:9644", 403},
		{"the same, as curl", "GET", "site.example:9644", "User-Agent: curl/8|Accept-Language: ", 403},
		{"a name that only begins like ours", "GET", "localhost.site.example", chrome, 403},
		{"a name that only ends like ours", "GET", "notdev.example.com", chrome, 403},
	} {
		r := httptest.NewRequestWithContext(t.Context(), c.method, "/", nil)
		r.Host = c.host
		for header := range strings.SplitSeq(c.headers, "|") {
			name, value, _ := strings.Cut(header, ": ")
			r.Header.Set(name, value)
		}
		w := httptest.NewRecorder()
		d.RejectCrossSite(served, refuse).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%s: got HTTP %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
}

func TestAdmin(t *testing.T) {
	password := func(user, password string) bool { return user != "" && password == "secret" }
	rootAlone := func(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, _ string) bool {
		return s.Principal == auth.User("root") && s.Host.String() == "192.0.2.1" && op == kmsg.ACLOperationAlter &&
			kind == kmsg.ACLResourceTypeCluster
	}
	for _, c := range []struct {
		name           string
		cfg            Config
		user, password string
		want           int
	}{
		{"an open broker", Config{}, "", "", 200},
		{"no login", Config{Password: password}, "", "", 401},
		{"a wrong password", Config{Password: password}, "alice", "guess", 401},
		{"any user without an authorizer", Config{Password: password}, "alice", "secret", 200},
		{"a user without the right", Config{Password: password, Allowed: rootAlone}, "alice", "secret", 403},
		{"a user with it", Config{Password: password, Allowed: rootAlone}, "root", "secret", 200},
		{"turned on where nobody can log in", Config{Allowed: rootAlone}, "", "", 200},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		if c.user != "" {
			r.SetBasicAuth(c.user, c.password)
		}
		w := httptest.NewRecorder()
		New(c.cfg).RequireAdmin(served, refuse).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%s: got HTTP %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
	if CallerOf(t.Context()).MayOnCluster(kmsg.ACLOperationDescribe) {
		t.Error("an unauthenticated request has permissions")
	}
}
