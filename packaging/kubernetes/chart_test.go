package kubernetes

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"
)

// release holds the objects that the chart renders.
type release struct {
	kinds    []string
	set      appsv1.StatefulSet
	services []corev1.Service
	jobs     []corev1.PodTemplateSpec
	secrets  map[string]corev1.Secret
	budget   policyv1.PodDisruptionBudget
	monitor  monitoringv1.ServiceMonitor
	rule     monitoringv1.PrometheusRule
}

func render(t *testing.T, name string, args ...string) release {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "../helm/helm.sh",
		append([]string{"template", name, "../helm/kbroker"}, args...)...).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.ExitCode() == 3 {
		t.Skipf("%s", failed.Stderr)
	} else if ok {
		t.Fatalf("helm template has failed: %s", failed.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	r := release{secrets: map[string]corev1.Secret{}}
	for _, document := range strings.Split("\n"+string(out), "\n---\n")[1:] {
		var head metav1.PartialObjectMetadata
		if err := yaml.Unmarshal([]byte(document), &head); err != nil {
			t.Fatal(err)
		}
		if wrong := validation.IsDNS1035Label(head.Name); wrong != nil && head.Kind != "PersistentVolumeClaim" {
			t.Errorf("the name of %s %s is no DNS label: %v", head.Kind, head.Name, wrong)
		}
		r.kinds = append(r.kinds, head.Kind)
		switch head.APIVersion + " " + head.Kind {
		case "v1 Service":
			var s corev1.Service
			decode(t, document, &s)
			r.services = append(r.services, s)
		case "v1 Secret":
			var s corev1.Secret
			decode(t, document, &s)
			r.secrets[s.Name] = s
		case "v1 ConfigMap":
			decode(t, document, &corev1.ConfigMap{})
		case "v1 PersistentVolumeClaim":
			decode(t, document, &corev1.PersistentVolumeClaim{})
		case "batch/v1 CronJob":
			var j batchv1.CronJob
			decode(t, document, &j)
			r.jobs = append(r.jobs, j.Spec.JobTemplate.Spec.Template)
			if len(j.Name) > 52 {
				t.Errorf("the CronJob's name %s is too long", j.Name)
			}
		case "batch/v1 Job":
			var j batchv1.Job
			decode(t, document, &j)
			r.jobs = append(r.jobs, j.Spec.Template)
		case "policy/v1 PodDisruptionBudget":
			decode(t, document, &r.budget)
		case "apps/v1 StatefulSet":
			decode(t, document, &r.set)
		case "monitoring.coreos.com/v1 ServiceMonitor":
			decode(t, document, &r.monitor)
		case "monitoring.coreos.com/v1 PrometheusRule":
			decode(t, document, &r.rule)
		default:
			t.Errorf("%s %s isn't checked", head.APIVersion, head.Kind)
		}
	}
	slices.Sort(r.kinds)
	r.kinds = slices.Compact(r.kinds)
	return r
}

func TestChart_makes_what_Kubernetes_takes(t *testing.T) {
	const (
		production = "-f ../helm/production.yaml --set users[0].name=a,users[0].password=b -f testdata/jobs.yaml"
		all        = "ConfigMap CronJob Job PersistentVolumeClaim PodDisruptionBudget PrometheusRule Secret Service " +
			"ServiceMonitor StatefulSet"
	)
	for _, c := range []struct{ name, release, args, kinds string }{
		{"one broker", "kbroker", "", "ConfigMap Secret Service StatefulSet"},
		{"three brokers", "shop", "--set replicas=3", "ConfigMap PodDisruptionBudget Secret Service StatefulSet"},
		{"everything", "kbroker", production + " -n shop", all},
		{"the longest name", strings.Repeat("n", 53), production, all},
		{"a name that begins with a digit", "1.0", "", "ConfigMap Secret Service StatefulSet"},
		{"secrets and places of one's own", "kbroker", "-f testdata/own.yaml",
			"ConfigMap PrometheusRule Service ServiceMonitor StatefulSet"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := render(t, c.release, strings.Fields(c.args)...)
			if got := strings.Join(r.kinds, " "); got != c.kinds {
				t.Fatalf("the chart makes %s, want %s", got, c.kinds)
			}
			checkReferences(t, r.services[0], r.set)
			r.checkSecrets(t)
			r.checkSelectors(t)
		})
	}
}

func TestChart_passes_pod_settings_on(t *testing.T) {
	pod := render(t, "kbroker", "-f", "testdata/own.yaml").set.Spec.Template
	if s := pod.Spec; pod.Labels["team"] != "shop" || pod.Labels["app.kubernetes.io/name"] != "kbroker" ||
		s.ServiceAccountName != "brokers" || s.PriorityClassName != "high" || len(s.TopologySpreadConstraints) != 2 ||
		s.TopologySpreadConstraints[0].LabelSelector.MatchLabels["app.kubernetes.io/name"] != "kbroker" ||
		len(s.TopologySpreadConstraints[1].LabelSelector.MatchLabels) != 1 || s.Volumes[len(s.Volumes)-1].Name != "jaas" {
		t.Errorf("the pod: got %+v, want the labels, service account, priority class, spread constraints and volume of "+
			"own.yaml", pod)
	}
}

// checkSecrets checks that each Secret that is named is the chart's, or one of testdata/own.yaml.
func (r release) checkSecrets(t *testing.T) {
	has := func(name, key string) {
		if s, made := r.secrets[name]; !strings.HasPrefix(name, "own-") && (!made || key != "" && s.Data[key] == nil) {
			t.Errorf("there is no Secret %s with %q", name, key)
		}
	}
	pod := r.set.Spec.Template.Spec
	for _, e := range pod.Containers[0].Env {
		if e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil {
			has(e.ValueFrom.SecretKeyRef.Name, e.ValueFrom.SecretKeyRef.Key)
		}
	}
	for _, template := range append(r.jobs, r.set.Spec.Template) {
		volumes := map[string]bool{"data": true}
		for _, v := range template.Spec.Volumes {
			volumes[v.Name] = true
			if v.Secret != nil {
				has(v.Secret.SecretName, "")
			}
		}
		for _, m := range template.Spec.Containers[0].VolumeMounts {
			if !volumes[m.Name] {
				t.Errorf("there is no volume %s to mount", m.Name)
			}
		}
	}
	for _, e := range r.monitor.Spec.Endpoints {
		if e.TLSConfig != nil {
			has(e.TLSConfig.CA.Secret.Name, e.TLSConfig.CA.Secret.Key)
		}
	}
}

func (r release) checkSelectors(t *testing.T) {
	selects := func(selector, of map[string]string) bool {
		return len(selector) > 0 && labels.SelectorFromSet(selector).Matches(labels.Set(of))
	}
	pods := r.set.Spec.Template.Labels
	if r.budget.Name != "" && !selects(r.budget.Spec.Selector.MatchLabels, pods) {
		t.Error("the disruption budget is for other pods")
	}
	for i, s := range r.services {
		// Kubernetes adds this label. The Service of one broker has the name of its pod.
		if !selects(s.Spec.Selector, labels.Merge(pods, labels.Set{appsv1.StatefulSetPodNameLabel: s.Name})) {
			t.Errorf("service %s is for other pods", s.Name)
		}
		for _, job := range r.jobs {
			if selects(s.Spec.Selector, job.Labels) {
				t.Errorf("service %s selects a job's pod", s.Name)
			}
		}
		if r.monitor.Name != "" && selects(r.monitor.Spec.Selector.MatchLabels, s.Labels) != (i == 0) {
			t.Errorf("only the brokers' service is to be scraped; see %s", s.Name)
		}
	}
	for _, group := range r.rule.Spec.Groups {
		job := `job="` + *r.monitor.Spec.Endpoints[0].RelabelConfigs[0].Replacement + `"`
		for _, rule := range group.Rules {
			if query := rule.Expr.String(); strings.Count(query, job) != strings.Count(query, "{") {
				t.Errorf("%s looks beyond %s", query, job)
			}
		}
	}
}

func TestChart_takes_the_rack_from_the_zone_with_the_values_of_the_manual(t *testing.T) {
	example := regexp.MustCompile("(?s)### Zones\n.*?```yaml\n(.*?)```").FindStringSubmatch(
		read(t, "../../docs/running/kubernetes.md"))
	if example == nil {
		t.Fatal("the page has no values for zones")
	}
	values := filepath.Join(t.TempDir(), "zones.yaml")
	if err := os.WriteFile(values, []byte(example[1]), 0o600); err != nil {
		t.Fatal(err)
	}

	env := render(t, "kbroker", "-f", values).set.Spec.Template.Spec.Containers[0].Env
	isZone := func(e corev1.EnvVar) bool {
		return e.Name == "KAFKA_BROKER_RACK" &&
			e.ValueFrom.FieldRef.FieldPath == "metadata.labels['"+corev1.LabelTopologyZone+"']"
	}
	if !slices.ContainsFunc(env, isZone) {
		t.Errorf("the variables: got %+v, want KAFKA_BROKER_RACK from the pod's zone label", env)
	}
}
