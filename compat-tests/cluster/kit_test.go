package cluster

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"

	"github.com/spf13/viper"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// unregister removes a broker from the cluster, as kafka-cluster unregister does.
func unregister(t *testing.T, c *proc.Cluster, id int32) {
	t.Helper()
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	resp, err := req.RequestWith(t.Context(), client(t, c))
	testkit.Check(t, err)
	testkit.Check(t, kerr.ErrorForCode(resp.ErrorCode))
}

// readYAML decodes a document whose names may have dots.
func readYAML(t *testing.T, document string, into any) {
	t.Helper()
	v := viper.NewWithOptions(viper.KeyDelimiter("\x00"))
	v.SetConfigType("yaml")
	testkit.Check(t, v.ReadConfig(strings.NewReader(document)))
	testkit.Check(t, v.Unmarshal(into))
}

// wantSettings checks the settings that the program has with a container's variables.
func wantSettings(t *testing.T, bin, container string, env []string, want map[string]string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), bin, "config", "--json")
	cmd.Env = env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s isn't started with these settings: %s", container, out)
	}
	var settings []struct{ Name, Value string }
	testkit.Check(t, json.Unmarshal(out, &settings))
	value := map[string]string{}
	for _, s := range settings {
		value[s.Name] = s.Value
	}
	for setting, want := range want {
		if value[setting] != want {
			t.Errorf("%s has %s=%q, want %q", container, setting, value[setting], want)
		}
	}
}
