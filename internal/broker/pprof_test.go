package broker

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestPprof_is_off_by_default_and_otherwise_guarded_like_the_configuration(t *testing.T) {
	const authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	status := func(b *Broker, user, path string) int {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil)
		request.SetBasicAuth(user, "secret")
		response := httptest.NewRecorder()
		b.HTTPHandler().ServeHTTP(response, request)
		return response.Code
	}

	byDefault, _ := started(t, nil)
	expect.Equal(t, "status without --pprof", status(byDefault, "", "/debug/pprof/heap"), http.StatusForbidden)

	open, _ := started(t, map[string]string{"pprof": "on"})
	noUsers, _ := started(t, map[string]string{"pprof": "on", "kafka:authorizer.class.name": authorizer})
	users, _ := started(t, map[string]string{"pprof": "on", "kafka:authorizer.class.name": authorizer,
		"user-file": testkit.TempFile(t, "users", "root:secret\nalice:secret\n"), "kafka:super.users": "User:root"})
	for _, path := range []string{"/config", "/debug/pprof/goroutine"} {
		expect.Equal(t, path+" without security", status(open, "", path), http.StatusOK)
		expect.Equal(t, path+" with ACLs and no users", status(noUsers, "", path), http.StatusForbidden)
		expect.Equal(t, path+" for a stranger", status(users, "mallory", path), http.StatusUnauthorized)
		expect.Equal(t, path+" for a user", status(users, "alice", path), http.StatusForbidden)
		expect.Equal(t, path+" for an administrator", status(users, "root", path), http.StatusOK)
	}
}
