package httpapi

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSubjects_outside_the_registry_get_a_404_with_a_hint(t *testing.T) {
	on, off := newServer(t, Deps{Registry: &Registry{Handler: http.NotFoundHandler()}}), newServer(t, Deps{})
	for _, s := range []*Server{on, off} {
		for path, method := range map[string]string{"/subjects": "GET", "/subjects/orders-value/versions": "POST"} {
			status, body := ask(t, s, method, path, "")
			var problem struct{ Message string }
			testkit.Check(t, json.Unmarshal([]byte(body), &problem))

			expect.Equal(t, "status of "+path, status, http.StatusNotFound)
			expect.Equal(t, body+" names the path", strings.Contains(problem.Message, "below /registry"), true)
			expect.Equal(t, body+" names the flag", strings.Contains(problem.Message, "--registry=on"), s == off)
		}
	}
}
