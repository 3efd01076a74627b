package machine

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A tool that uses the host directly would let a test's command out of its container.
func TestTools_use_the_host_only_through_a_Machine(t *testing.T) {
	direct := regexp.MustCompile(`\b(os\.[A-Z]\w+|kafkaclient\.(New|Read\w+)|kgo\.NewClient|net\.Dial\w*|` +
		`http\.(NewRequest\w*|Get|Post)|client\.New|tls\.Load\w+|signal\.\w+)\(`)
	// Each of these runs only on the host, or checks machine.IsHost or calls Machine.URL first.
	reviewed := map[string][]string{
		"service_ready.go": {"http.NewRequestWithContext"},
		"signals.go":       {"signal.Ignore", "signal.Notify", "signal.Stop"},
		"storage.go":       {"os.Stat"},
		"schemas.go":       {"client.New"},
		"admin.go":         {"http.NewRequestWithContext"},
		"consume.go":       {"signal.Ignore"},
		"profile.go":       {"kafkaclient.ReadText", "tls.LoadX509KeyPair"},
	}
	files := slices.Concat(testkit.Must(filepath.Glob("../kafka/*.go")), testkit.Must(filepath.Glob("../rpk/*.go")))
	if len(files) == 0 {
		t.Fatal("found no source files")
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, call := range direct.FindAllStringSubmatch(testkit.ReadFile(t, file), -1) {
			if !slices.Contains(reviewed[filepath.Base(file)], call[1]) {
				t.Errorf("%s calls %s, want a method of its Machine", file, call[1])
			}
		}
	}
}
