package connection_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/registry/client"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestLocalRegistry_gets_a_password_only_if_the_brokers_are_on_this_machine(t *testing.T) {
	b := kbrokertest.Start(t) // it advertises a loopback address, which proves nothing
	// No connection goes to the remote address, because the dialer replaces it.
	for bootstrap, wantPassword := range map[string]bool{b.Addr(): true, "192.0.2.1:9092": false} {
		var gotPassword atomic.Bool
		local := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			gotPassword.Store(r.Header.Get("Authorization") != "")
			w.WriteHeader(http.StatusUnauthorized)
		}))
		defer local.Close()
		t.Setenv("KBROKER_HTTP", local.Listener.Addr().String())
		kafka := testkit.Must(kgo.NewClient(kgo.SeedBrokers(bootstrap),
			kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, b.Addr())
			})))
		defer kafka.Close()

		_, err := connection.LocalRegistry(t.Context(), kafka, client.Options{User: "alice", Password: "secret"})

		expect.ErrorContains(t, "the registry for "+bootstrap, err, "401")
		expect.Equal(t, "a password was sent for "+bootstrap, gotPassword.Load(), wantPassword)
	}
}

func TestRegistry_prefers_the_user_of_a_flag_to_that_of_the_saved_connection(t *testing.T) {
	var user atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _, _ := r.BasicAuth()
		user.Store(name)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()

	for _, property := range []string{"kbroker.http.url", "schema.registry.url"} {
		t.Setenv(connection.ClientConfigVariable, testkit.TempFile(t, "saved.properties",
			property+"="+server.URL+"\nbasic.auth.credentials.source=USER_INFO\nbasic.auth.user.info=admin:a\n"))
		for flag, want := range map[string]string{"": "admin", "billing:b": "billing"} {
			registry := testkit.Must((&connection.Flags{User: flag}).Registry(t.Context(), nil))
			_, err := registry.Subjects(t.Context())
			registry.Close()

			expect.Equal(t, "user at "+property+" with --user="+flag, user.Load().(string), want)
			if flag == "" {
				expect.ErrorContains(t, "the rejection at "+property, err, "basic.auth.user.info")
			}
		}
	}
}
