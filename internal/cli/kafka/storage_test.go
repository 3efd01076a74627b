package kafka_test

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStorage_format_says_if_the_node_will_not_get_the_ID(t *testing.T) {
	for options, want := range map[string]struct {
		code    int
		message string
	}{
		"-t old -c used.properties": {0, ""},
		"-t new -c used.properties": {0, "has data of the cluster old, and keeps that ID"},
		"-t new -c typo.properties": {0, "typo.properties"},
		"-t -c used.properties":     {1, "Option t requires an argument"},
	} {
		t.Chdir(t.TempDir())
		testkit.Check(t, os.Mkdir("used", 0o755))
		testkit.WriteFile(t, "used/meta.properties", "cluster.id=old\n")
		testkit.WriteFile(t, "used.properties", "log.dirs=used\n")

		var errs strings.Builder
		code := kafka.Call(t.Context(), "kafka-storage", strings.Fields("format "+options),
			kafka.IO{Out: io.Discard, Err: &errs})
		expect.Equal(t, "exit code of "+options, code, want.code)
		if got := errs.String(); !strings.Contains(got, want.message) || (want.message == "" && got != "") {
			t.Errorf("%s: got %q, want %q", options, got, want.message)
		}
	}
}
