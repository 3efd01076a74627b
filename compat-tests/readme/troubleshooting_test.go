package readme

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTroubleshooting_an_authorizer_without_a_user_disables_the_console_and_the_registry(t *testing.T) {
	t.Parallel()
	authorizer := []string{"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"--set", "super.users=User:alice"}
	for want, user := range map[int][]string{http.StatusForbidden: nil, http.StatusOK: {"--user", "alice:secret"}} {
		b := proc.Start(t, append(user, authorizer...)...)
		for _, path := range []string{"/ui/api/about", "/registry/subjects", "/v1/topics"} {
			req := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.HTTP+path, nil))
			req.SetBasicAuth("alice", "secret")
			resp, err := http.DefaultClient.Do(req)
			testkit.Check(t, err)
			resp.Body.Close()
			expect.Equal(t, fmt.Sprintf("status of %s with the flags %v", path, user), resp.StatusCode, want)
		}
	}
}
