package helm

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestChart_never_keeps_a_stale_latest_image(t *testing.T) {
	t.Parallel()
	released := t.TempDir()
	pack := exec.CommandContext(t.Context(), "../../packaging/release/chart.sh", released)
	pack.Env = append(os.Environ(), "RELEASE_TAG=v1.2.3-rc.1", "RELEASE_IMAGE=example.com/Owner/kbroker")
	if out, err := pack.CombinedOutput(); err != nil {
		t.Fatalf("packaging the chart: %v\n%s", err, out)
	}
	const inRegistry = "image.repository=example.com/kbroker"
	for _, c := range []struct{ chart, values, image, policy string }{
		{chart, inRegistry, "example.com/kbroker:latest", "Always"},
		{chart, inRegistry + ",image.tag=v1.0.0", "example.com/kbroker:v1.0.0", "IfNotPresent"},
		{chart, inRegistry + ",image.pullPolicy=Never", "example.com/kbroker:latest", "Never"},
		{chart, "replicas=1", "kbroker:latest", "IfNotPresent"},
		{released + "/kbroker", "replicas=1", "example.com/owner/kbroker:v1.2.3-rc.1", "IfNotPresent"},
		{released + "/kbroker", "image.repository=kbroker,image.tag=latest", "kbroker:latest", "IfNotPresent"},
		{released + "/kbroker", inRegistry, "example.com/kbroker:v1.2.3-rc.1", "IfNotPresent"},
	} {
		out, err := helm(t, "template", "kbroker", c.chart, "--set", c.values)
		testkit.Check(t, err)
		want := `image: "` + c.image + `" imagePullPolicy: ` + c.policy + " "
		if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
			t.Errorf("with %s, there is no %s", c.values, want)
		}
	}
}
