package main

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/freeport"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestAdminCommands_say_once_what_to_do_if_nothing_listens(t *testing.T) {
	address := testkit.Must(freeport.Addr(t.Context(), "127.0.0.1"))
	for _, command := range []string{"cluster status", "follow status", "config --running", "healthcheck", "status"} {
		r := execute(t, nil, strings.Fields(command+" --http "+address)...)

		for _, want := range []string{"no response from the broker: ", "pass its HTTP address"} {
			if r.code != 1 || strings.Count(r.out+r.errOut, want) != 1 {
				t.Errorf("kbroker %s: got %+v, want exit code 1 and %q once", command, r, want)
			}
		}
	}
}
