package cluster

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// service has the fields of a container in docker-compose.yml that the test needs.
type service struct {
	Build       string
	Environment map[string]string
	Ports       []string
	Volumes     []string
	Profiles    []string
	Entrypoint  []string
	HealthCheck struct{ Test []string }
	DependsOn   map[string]struct{ Condition string } `mapstructure:"depends_on"`
}

// TestCompose checks docker-compose.yml: the program accepts the brokers' settings, and their addresses match each
// other.
func TestCompose(t *testing.T) {
	t.Parallel()
	text := testkit.ReadFile(t, "../../docker-compose.yml")
	var compose struct {
		Services map[string]service
	}
	readYAML(t, text, &compose)
	bin := proc.Binary(t)
	var bootstrap []string
	var published []string
	for n := 1; n <= 3; n++ {
		name := fmt.Sprintf("broker-%d", n)
		s, ok := compose.Services[name]
		if !ok {
			t.Fatalf("there is no %s", name)
		}
		bootstrap = append(bootstrap, name+":29092")
		env := []string{"PATH=" + os.Getenv("PATH"), "KBROKER_LISTEN=0.0.0.0:9092"} // the image's own
		for variable, value := range s.Environment {
			if variable = strings.ToUpper(variable); strings.HasPrefix(value, "${") { // ${NAME:-DEFAULT}
				_, value, _ = strings.Cut(strings.Trim(value, "${}"), ":-")
			}
			env = append(env, variable+"="+value)
		}
		port := 9092 + 100*(n-1)
		published = append(published, fmt.Sprintf("127.0.0.1:%d:%d", port, port))
		wantSettings(t, bin, name, env, map[string]string{
			"node-id": fmt.Sprint(n), "bootstrap-expect": "3", "join": "broker-1:7946,broker-2:7946,broker-3:7946",
			"gossip": ":7946", "internal": ":9093",
			"listen":    fmt.Sprintf("CLIENTS://0.0.0.0:%d,NETWORK://0.0.0.0:29092", port),
			"advertise": fmt.Sprintf("CLIENTS://127.0.0.1:%d,NETWORK://%s:29092", port, name), // the published address
			"data-dir":  "/data", "cluster-key": "[hidden]",
		})
		if !slices.Contains(s.Ports, published[n-1]) {
			t.Errorf("%s publishes %q, not %s", name, s.Ports, published[n-1])
		}
		if registry := fmt.Sprintf("127.0.0.1:%d:8081", 8081+100*(n-1)); !slices.Contains(s.Ports, registry) {
			t.Errorf("%s publishes %q, not %s", name, s.Ports, registry)
		}
		volume := fmt.Sprintf("data-%d", n)
		if !slices.Equal(s.Volumes, []string{volume + ":/data"}) || !strings.Contains(text, "\n  "+volume+": {}\n") {
			t.Errorf("%s has the volumes %q, or they aren't declared", name, s.Volumes)
		}
		if s.Build != "." || !slices.Equal(s.HealthCheck.Test, []string{"CMD", "/kbroker", "healthcheck"}) {
			t.Errorf("%s is built of %q and checked by %q", name, s.Build, s.HealthCheck.Test)
		}
	}
	kcat := compose.Services["kcat"]
	if len(kcat.Profiles) != 1 || !slices.Contains(kcat.Entrypoint, strings.Join(bootstrap, ",")) ||
		len(kcat.DependsOn) != 3 {
		t.Errorf("kcat is %+v", kcat)
	}
}
