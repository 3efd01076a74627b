package helm

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// installed stands in for Kubernetes' API with a release of three brokers. It returns the flags that make Helm ask it.
// more has further Secrets.
func installed(t *testing.T, more map[string]map[string]string) []string {
	resource := func(name, kind string) string {
		return fmt.Sprintf(`{"name": %q, "kind": %q, "namespaced": true, "verbs": ["get"]}`, name, kind)
	}
	group := func(name string) string {
		return fmt.Sprintf(`{"name": %q, "versions": [{"groupVersion": "%[1]s/v1", "version": "v1"}]}`, name)
	}
	list := func(version string, resources ...string) string {
		return fmt.Sprintf(`{"groupVersion": %q, "resources": [%s]}`, version, strings.Join(resources, ","))
	}
	object := func(version, kind, name, rest string) string {
		return fmt.Sprintf(`{"apiVersion": %q, "kind": %q, %s, "metadata": {"name": %q, "namespace": "shop",
			"labels": {"app.kubernetes.io/managed-by": "Helm"},
			"annotations": {"meta.helm.sh/release-name": "kbroker", "meta.helm.sh/release-namespace": "shop"}}}`,
			version, kind, rest, name)
	}
	old := base64.StdEncoding.EncodeToString([]byte("as before"))
	answers := map[string]string{
		"/version": `{"major": "1", "minor": "34", "gitVersion": "v1.34.1"}`,
		"/api":     `{"versions": ["v1"]}`,
		"/apis":    `{"groups": [` + group("apps") + "," + group("policy") + `]}`,
		"/api/v1": list("v1", resource("secrets", "Secret"), resource("services", "Service"),
			resource("configmaps", "ConfigMap")),
		"/apis/apps/v1":   list("apps/v1", resource("statefulsets", "StatefulSet")),
		"/apis/policy/v1": list("policy/v1", resource("poddisruptionbudgets", "PodDisruptionBudget")),
		"/api/v1/namespaces/shop/secrets/kbroker-key": object("v1", "Secret", "kbroker-key", `"data": {"key": "`+old+`"}`),
		"/api/v1/namespaces/shop/secrets/kbroker-tls": object("v1", "Secret", "kbroker-tls",
			`"data": {"ca.crt": "`+old+`"}`),
		"/apis/apps/v1/namespaces/shop/statefulsets/kbroker": object("apps/v1", "StatefulSet", "kbroker",
			`"spec": {"replicas": 3}`),
	}
	for name, secret := range more {
		data := map[string][]byte{}
		for key, value := range secret {
			data[key] = []byte(value)
		}
		answers["/api/v1/namespaces/shop/secrets/"+name] = object("v1", "Secret", name,
			`"data": `+string(testkit.Must(json.Marshal(data))))
	}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, ok := answers[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, answer)
	}))
	t.Cleanup(api.Close)
	config := t.TempDir() + "/config"
	if err := os.WriteFile(config, fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test"}}]}`, api.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--kubeconfig", config, "--dry-run=server", "--disable-openapi-validation"}
}

func TestUpgrade_keeps_the_key_and_the_authority(t *testing.T) {
	r := render(t, append(installed(t, nil), "--set", "replicas=4,tls.enabled=true")...)
	if r.secrets["kbroker-key"]["key"] != "as before" || r.secrets["kbroker-tls"]["ca.crt"] != "as before" {
		t.Errorf("the secrets are new: %v", r.secrets)
	}
}

func TestUpgrade_adds_external_names_under_the_same_CA(t *testing.T) {
	const external = "--set=replicas=3,tls.enabled=true,external.enabled=true,external.insecure=true," +
		"external.domain=x.test"
	before := render(t, "--set", "tls.enabled=true").secrets
	after := render(t, append(installed(t, before), external)...).secrets
	if old, now := before["kbroker-tls"], after["kbroker-tls"]; now["ca.crt"] != old["ca.crt"] ||
		now["tls.crt"] == old["tls.crt"] || after["kbroker-ca"]["tls.key"] != before["kbroker-ca"]["tls.key"] {
		t.Error("the CA has changed, or the certificate has not")
	}
	// The first version of the chart did not keep the CA's key.
	_, err := helm(t, append([]string{"template", "kbroker", chart, "-n", "shop", external}, installed(t, nil)...)...)
	if err == nil || !strings.Contains(err.Error(), "not valid for *.x.test") {
		t.Errorf("got %v", err)
	}
}

// That is what happens to those who forget their values, because the default is one broker.
func TestUpgrade_refuses_to_remove_a_majority(t *testing.T) {
	_, err := helm(t, append([]string{"template", "kbroker", chart, "-n", "shop"}, installed(t, nil)...)...)
	if err == nil || !strings.Contains(err.Error(), "from 3 to 1") {
		t.Errorf("got %v", err)
	}
}
