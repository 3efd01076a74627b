package console

import (
	"os"
	"os/exec"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

func TestBrowser_formats(t *testing.T) {
	browser := chromium(t)
	serializers := proc.PythonPath(t, "confluent-kafka[avro,protobuf]==2.16.1")
	b := proc.Start(t, "--data-dir", "memory:")
	walk(t, browser, "formats", nil, "EVENTS=http://"+b.HTTP)
	if os.Getenv("KBROKER_WALK") != "" {
		return // some of the records haven't been sent
	}

	read := exec.CommandContext(t.Context(), proc.Python(t), "formats.py", b.Addr, "http://"+b.HTTP+"/registry")
	read.Env = append(os.Environ(), serializers)
	if out, err := read.CombinedOutput(); err != nil {
		t.Errorf("formats.py: %v\n%s", err, out)
	}
}
