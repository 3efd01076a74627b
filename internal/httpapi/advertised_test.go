package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
)

func TestPutAdvertised_requires_authentication_if_users_exist(t *testing.T) {
	s := newServer(t, Deps{Advertised: told{"PLAINTEXT": "a:1"}, AdvertisedAtRunTime: true,
		Guard: httpauth.New(httpauth.Config{Password: func(user, password string) bool {
			return user == "alice" && password == "secret"
		}})})
	for _, c := range []struct {
		password string
		status   int
	}{{"", http.StatusUnauthorized}, {"wrong", http.StatusUnauthorized}, {"secret", http.StatusBadRequest}} {
		r := httptest.NewRequest(http.MethodPut, "/advertised", strings.NewReader("no address"))
		if c.password != "" {
			r.SetBasicAuth("alice", c.password)
		}
		w := httptest.NewRecorder()
		s.handler.ServeHTTP(w, r)
		if w.Code != c.status {
			t.Errorf("with the password %q the answer is %d, want %d: %s", c.password, w.Code, c.status, w.Body)
		}
	}
}
