package native_test

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

// completions returns the shell completions for a command line that ends with a partial word.
func (s shell) completions(line string) []string {
	s.t.Helper()
	s.t.Setenv("KBROKER_BROKER", s.broker)
	out, err := s.execute("", append([]string{"__complete"}, strings.Split(line, " ")...)...)
	if err != nil {
		s.t.Fatalf("completing %s: %v", line, err)
	}
	offered := strings.Split(strings.TrimSpace(out), "\n")
	return offered[:len(offered)-1] // the last line disables file name completion
}

func TestCompletion_offers_topics_and_groups_that_exist(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("bills", 1))
	s := shell{t, b.Addr()}
	s.want("", "group move billing orders --create", "billing")
	for line, want := range map[string]string{
		"topic show ":                              "bills orders",
		"topic delete orders ":                     "bills",
		"topic show orders ":                       "",
		"topic create ":                            "",
		"consume o":                                "orders",
		"group show ":                              "billing",
		"group move billing ":                      "bills orders",
		"group move billing orders ":               "bills",
		"consume orders --group ":                  "billing",
		"group reset-offsets billing orders --to ": "start end",
		"config show ":                             "topic broker",
		"config set topic ":                        "bills orders",
		"config show broker ":                      "",
	} {
		if got := strings.Join(s.completions(line), " "); got != want {
			t.Errorf("behind %q a shell offers %q, want %q", line, got, want)
		}
	}
}
