package main

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRenamed_flags_accept_both_names(t *testing.T) {
	for _, c := range []struct{ command, former, current string }{
		{"restore", "alone", "standalone"},
	} {
		for _, name := range []string{c.former, c.current} {
			cmd, _, err := newRoot().Find(strings.Fields(c.command))
			testkit.Check(t, err)
			testkit.Check(t, cmd.ParseFlags([]string{"--" + name}))
			if f := cmd.Flag(c.current); !f.Changed || f.Value.String() != "true" {
				t.Errorf("%s --%s doesn't set --%s", c.command, name, c.current)
			}
			if help := helpText(cmd, flagSections(cmd), 80); strings.Contains(help, "--"+c.former) ||
				!strings.Contains(help, "--"+c.current) {
				t.Errorf("the help of %s must list --%s, and not --%s:\n%s", c.command, c.current, c.former, help)
			}
		}
	}
}
