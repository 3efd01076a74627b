package version

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestIsVersionCommand_matches_only_kbroker_version_without_flags(t *testing.T) {
	tests := map[string]struct {
		args []string
		want bool
	}{
		"the command":          {[]string{"/usr/bin/kbroker", "version"}, true},
		"the broker":           {[]string{"kbroker"}, false},
		"with a flag":          {[]string{"kbroker", "version", "--help"}, false},
		"one of Kafka's tools": {[]string{"/opt/kafka/bin/kafka-topics", "version"}, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			expect.Equal(t, fmt.Sprintf("isVersionCommand(%q)", tt.args), isVersionCommand(tt.args), tt.want)
		})
	}
}
