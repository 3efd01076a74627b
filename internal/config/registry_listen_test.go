package config

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestRegistryListen_an_https_address_needs_TLS(t *testing.T) {
	const listen = "KBROKER_REGISTRY_LISTEN=http://localhost:8081,https://localhost:8082"

	c := mustLoad(t, variables(listen))
	expect.Equal(t, "the addresses without TLS", c.Registry.IfFree, []string{"localhost:8081"})
	if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0].Text, "https://localhost:8082, because HTTP has no TLS. "+
		"Pass --http-tls") {
		t.Errorf("got the warnings %q, want one with the address and --http-tls", c.Warnings)
	}

	c = mustLoad(t, variables(listen, "KBROKER_HTTP_TLS=true"))
	expect.Equal(t, "the addresses with TLS", c.Registry.IfFree, []string{"localhost:8081", "localhost:8082"})
	expect.Equal(t, "warnings with TLS", len(c.Warnings), 0)
	expect.Equal(t, "warnings without a registry", len(mustLoad(t, variables(listen, "KBROKER_REGISTRY=off")).Warnings), 0)
}
