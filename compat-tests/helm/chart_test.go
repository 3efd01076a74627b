// Package helm tests the chart in packaging/helm: Helm renders it, and real brokers start with its settings.
// packaging/kubernetes checks the same output against Kubernetes' types.
package helm

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	chart      = "../../packaging/helm/kbroker"
	production = "../../packaging/helm/production.yaml"
	// realUser replaces the placeholder of production.yaml.
	realUser = "--set=users[0].name=admin,users[0].password=xyzzy"
)

// helm runs Helm, which knows no Kubernetes cluster of the machine's user. An error has what it printed.
func helm(t *testing.T, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(t.Context(), "../../packaging/helm/helm.sh", args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+t.TempDir()+"/none", "KUBECACHEDIR="+t.TempDir())
	out, err := cmd.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		if failed.ExitCode() == 3 {
			testkit.MissingSoftware(t, "%s", failed.Stderr)
		}
		return nil, errors.New(string(out) + string(failed.Stderr))
	}
	return out, err
}

type container struct {
	Args []string
	Env  []struct {
		Name, Value string
		From        struct {
			Field struct {
				Path string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
			Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
			Config struct{ Name, Key string } `yaml:"configMapKeyRef"`
		} `yaml:"valueFrom"`
	}
	Mounts []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Readiness probe `yaml:"readinessProbe"`
	Liveness  probe `yaml:"livenessProbe"`
}

type probe struct {
	Get struct{ Path, Scheme string } `yaml:"httpGet"`
}

type podSpec struct {
	Containers []container
	Volumes    []struct {
		Name   string
		Secret struct {
			Name  string `yaml:"secretName"`
			Items []struct{ Key string }
		}
	}
}

// release is what a pod gets of the chart's output.
type release struct {
	name     string
	pod      podSpec
	replicas int
	// minReadySeconds is that of the StatefulSet.
	minReadySeconds int
	// backup and restores are the pods of the CronJob and of the Jobs.
	backup   podSpec
	restores []podSpec
	// secrets and configs have the data of the Secrets and ConfigMaps, by name.
	secrets, configs map[string]map[string]string
}

// render renders the release kbroker in the namespace shop.
func render(t *testing.T, args ...string) release {
	t.Helper()
	out, err := helm(t, append([]string{"template", "kbroker", chart, "-n", "shop"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	r := release{secrets: map[string]map[string]string{}, configs: map[string]map[string]string{}}
	for documents := yaml.NewDecoder(bytes.NewReader(out)); ; {
		var d struct {
			Kind     string
			Metadata struct{ Name string }
			Data     map[string]string
			Spec     struct {
				Replicas        int
				MinReadySeconds int `yaml:"minReadySeconds"`
				Template        struct{ Spec podSpec }
				Job             struct {
					Spec struct{ Template struct{ Spec podSpec } }
				} `yaml:"jobTemplate"`
			}
		}
		if err := documents.Decode(&d); errors.Is(err, io.EOF) {
			return r
		} else if err != nil {
			t.Fatal(err)
		}
		switch d.Kind {
		case "StatefulSet":
			r.name, r.pod, r.replicas = d.Metadata.Name, d.Spec.Template.Spec, d.Spec.Replicas
			r.minReadySeconds = d.Spec.MinReadySeconds
		case "CronJob":
			r.backup = d.Spec.Job.Spec.Template.Spec
		case "Job":
			r.restores = append(r.restores, d.Spec.Template.Spec)
		case "ConfigMap":
			r.configs[d.Metadata.Name] = d.Data
		case "Secret":
			for key, value := range d.Data {
				d.Data[key] = string(testkit.Must(base64.StdEncoding.DecodeString(value)))
			}
			r.secrets[d.Metadata.Name] = d.Data
		}
	}
}

func TestChart_passes_lint(t *testing.T) {
	for _, values := range []string{chart + "/values.yaml", production} {
		if _, err := helm(t, "lint", "--strict", chart, "-f", values, realUser); err != nil {
			t.Error(err)
		}
	}
}

func TestChart_refuses_values_that_cannot_work(t *testing.T) {
	for values, want := range map[string]string{
		"replicas=2":                               "two brokers stop",
		"replicas=0":                               "replicas",
		"replicaCount=3":                           "replicaCount",
		"tls.enable=true":                          "enable",
		"storage.size=10GB":                        "size",
		"users[0].name=a":                          "password",
		"users[0].name=a:b,users[0].password=c":    "name",
		"users[0].name=a,users[0].password=b\nc:d": "password",
		"users[0].name=a,users[0].password=b,existingUsersSecret=s": "both set",
		"users[0].name=a,users[0].password=put a password here":     "placeholder",
		"external.enabled=true,external.domain=example.com":         "without TLS or authentication",
		"external.enabled=true,external.insecure=true":              "external.domain",
		"backup.enabled=true":                         "backup.location",
		"restore.enabled=true,backup.location=s3://b": "restore.backup",
		"tieredStorage.location=memory:":              "location",
		"tieredStorage.location=/data/tier":           "none of extraVolumeMounts",
		"tieredStorage.existingSecret=s":              "nothing would be tiered",
		"tls.existingSecret=s":                        "nothing would be encrypted",
		"prometheusRule.enabled=true":                 "serviceMonitor.enabled",
		"settings.log.retention.hours=1":              "settings", // Helm makes maps of dots that aren't escaped
	} {
		if _, err := helm(t, "template", chart, "--set", values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want an error with %q", values, err, want)
		}
	}
}

func TestChart_rejects_backups_that_would_bypass_the_authentication_of_clients(t *testing.T) {
	const (
		certificates = `tls.enabled=true,settings.ssl\.client\.auth=required`
		protocols    = `settings.listener\.security\.protocol\.map=`
	)
	for values, rejected := range map[string]bool{
		certificates: true,
		"tls.enabled=true,env[0].name=KAFKA_SSL_CLIENT_AUTH,env[0].value=required": true,
		"env[0].name=KBROKER_LISTEN,env[0].value=SASL_PLAINTEXT://:9092":           true,
		protocols + "CLIENTS:SASL_PLAINTEXT":                                       true,

		"tls.enabled=true": false,
		`tls.enabled=true,settings.ssl\.client\.auth=requested`:     false,
		protocols + `PLAINTEXT:PLAINTEXT\,SASL_SSL:SASL_SSL`:        false,
		certificates + ",backup.enabled=false":                      false,
		certificates + ",existingUsersSecret=users":                 false,
		certificates + ",env[0].name=KBROKER_USER,env[0].value=a:b": false,
	} {
		_, err := helm(t, "template", chart, "--set", "backup.enabled=true,backup.location=s3://b,"+values)
		if rejected {
			expect.ErrorContains(t, values, err, "Set users or existingUsersSecret")
		} else if err != nil {
			t.Errorf("%s: %v", values, err)
		}
	}
}

func TestChart_rejects_production_yaml_as_it_is(t *testing.T) {
	_, err := helm(t, "template", chart, "-f", production)
	if err == nil || !strings.Contains(err.Error(), "placeholder") {
		t.Errorf("got %v", err)
	}
}

// helm upgrade --reuse-values does not add the defaults of values that the installed chart did not have.
func TestChart_renders_without_the_values_of_later_versions(t *testing.T) {
	r := render(t, "-f", production, realUser, "--set", "external=null,backup=null,restore=null,readinessPath=null,"+
		"tieredStorage=null,podLabels=null,topologySpreadConstraints=null,extraVolumes=null,extraVolumeMounts=null")
	if path := r.pod.Containers[0].Readiness.Get.Path; path != "/caught-up" || r.replicas != 3 {
		t.Errorf("%d replicas, readiness probe at %q", r.replicas, path)
	}
}

func TestChart_waits_until_Java_clients_resolve_a_replaced_pod_again(t *testing.T) {
	delays := func(r release) (values []string) {
		for _, variable := range r.pod.Containers[0].Env {
			if variable.Name == "KBROKER_LEADERSHIP_DELAY" {
				values = append(values, variable.Value)
			}
		}
		return values
	}
	three := render(t, "--set", "replicas=3")
	// It adds to the delay, and Helm and Flux allow five minutes for the update of all pods.
	expect.Equal(t, "minReadySeconds of a cluster", three.minReadySeconds, 5)
	expect.Equal(t, "the chart's leadership delay", delays(three), []string{"35s"})

	own := render(t, "--set", "env[0].name=KBROKER_LEADERSHIP_DELAY,env[0].value=65s")
	expect.Equal(t, "leadership delays with one in env", delays(own), []string{"65s"})
}

func TestChart_tells_its_brokers_whether_HTTP_is_encrypted(t *testing.T) {
	for values, want := range map[string][]string{
		"tls.enabled=true":  {"true"},
		"tls.enabled=false": {"false"},
		"env[0].name=KBROKER_LISTEN,env[0].value=SASL_SSL://:9092": {"false"},
		"env[0].name=KBROKER_HTTP_TLS,env[0].value=on":             {"on"},
		"env[0].name=KBROKER_TLS,env[0].value=on":                  nil, // false would open HTTP in clear
		"env[0].name=KBROKER_TLS,env[0].value=off":                 {"false"},
	} {
		var got []string
		for _, variable := range render(t, "--set", values).pod.Containers[0].Env {
			if variable.Name == "KBROKER_HTTP_TLS" {
				got = append(got, variable.Value)
			}
		}
		expect.Equal(t, "KBROKER_HTTP_TLS with "+values, got, want)
	}
}

func TestChart_has_the_alerts_that_are_tested(t *testing.T) {
	if !bytes.Equal(testkit.Must(os.ReadFile(chart+"/files/alerts.yml")),
		testkit.Must(os.ReadFile("../../packaging/monitoring/alerts.yml"))) {
		t.Error("copy packaging/monitoring/alerts.yml to packaging/helm/kbroker/files")
	}
}
