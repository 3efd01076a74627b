// Package kubernetes checks the manifests in this directory and the Helm chart against Kubernetes' own types.
// It is a separate module, so that kbroker doesn't depend on those types.
package kubernetes

import (
	"os"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// decode rejects fields that Kubernetes doesn't have.
func decode(t *testing.T, document string, into any) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(document), into); err != nil {
		t.Errorf("%v in\n%s", err, document)
	}
}

func TestManifests_are_valid_for_Kubernetes(t *testing.T) {
	for _, file := range []string{"one-broker.yaml", "three-brokers.yaml"} {
		var service corev1.Service
		var set appsv1.StatefulSet
		for document := range strings.SplitSeq(read(t, file), "\n---\n") {
			var kind metav1.TypeMeta
			if err := yaml.Unmarshal([]byte(document), &kind); err != nil {
				t.Fatal(err)
			}
			switch kind.APIVersion + " " + kind.Kind {
			case "v1 Service":
				decode(t, document, &service)
			case "v1 Secret":
				decode(t, document, &corev1.Secret{})
			case "policy/v1 PodDisruptionBudget":
				decode(t, document, &policyv1.PodDisruptionBudget{})
			case "apps/v1 StatefulSet":
				decode(t, document, &set)
			default:
				t.Errorf("%s %s isn't checked", kind.APIVersion, kind.Kind)
			}
		}
		checkReferences(t, service, set)
	}
}

// checkReferences checks the names by which the parts of a manifest refer to one another.
func checkReferences(t *testing.T, service corev1.Service, set appsv1.StatefulSet) {
	t.Helper()
	labels := set.Spec.Template.Labels
	if set.Spec.ServiceName != service.Name {
		t.Errorf("the pods' names are those of service %q, not %q", set.Spec.ServiceName, service.Name)
	}
	for name, value := range service.Spec.Selector {
		if labels[name] != value || set.Spec.Selector.MatchLabels[name] != value {
			t.Errorf("the service selects %s=%s, the pods have %v", name, value, labels)
		}
	}
	container := set.Spec.Template.Spec.Containers[0]
	ports := map[string]int32{}
	for _, p := range container.Ports {
		ports[p.Name] = p.ContainerPort
	}
	for _, p := range service.Spec.Ports {
		if ports[p.Name] != p.Port {
			t.Errorf("the service's port %s is %d, the container's %d", p.Name, p.Port, ports[p.Name])
		}
	}
	for _, probe := range []*corev1.Probe{container.ReadinessProbe, container.LivenessProbe} {
		if probe == nil {
			t.Error("a probe is missing")
		} else if ports[probe.HTTPGet.Port.StrVal] == 0 {
			t.Errorf("there is no port %s to probe", probe.HTTPGet.Port.StrVal)
		}
	}
	if claim := set.Spec.VolumeClaimTemplates[0].Name; container.VolumeMounts[0].Name != claim {
		t.Errorf("%s is mounted, %s claimed", container.VolumeMounts[0].Name, claim)
	}
}
