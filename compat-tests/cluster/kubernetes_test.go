package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// manifest has the fields of a resource in packaging/kubernetes that the test needs.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		ClusterIP                string
		PublishNotReadyAddresses bool
		ServiceName              string
		Replicas                 int
		PodManagementPolicy      string
		Template                 struct {
			Spec struct {
				SecurityContext struct{ RunAsUser, FSGroup int }
				Containers      []struct {
					Env []struct {
						Name, Value string
						ValueFrom   struct {
							FieldRef struct{ FieldPath string }
						}
					}
					VolumeMounts []struct{ Name, MountPath string }
				}
			}
		}
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } }
	}
}

// TestKubernetes checks the manifests: the program accepts the settings, and has what it needs to form a cluster.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	image := testkit.ReadFile(t, "../../Dockerfile")
	bin := proc.Binary(t)
	for brokers, file := range map[int]string{1: "one-broker.yaml", 3: "three-brokers.yaml"} {
		found := map[string]manifest{}
		for _, document := range strings.Split(testkit.ReadFile(t, "../../packaging/kubernetes/"+file), "\n---\n") {
			var m manifest
			readYAML(t, document, &m)
			found[m.Kind] = m
		}
		service, set := found["Service"], found["StatefulSet"].Spec
		pod := set.Template.Spec
		if set.Replicas != brokers || set.ServiceName != service.Metadata.Name || service.Spec.ClusterIP != "None" {
			t.Errorf("%d brokers: %+v of %+v", brokers, set, service)
		}
		if user := fmt.Sprint("USER ", pod.SecurityContext.RunAsUser, ":", pod.SecurityContext.FSGroup,
			"\n"); !strings.Contains(image, user) {
			t.Errorf("%d brokers: the image doesn't say %s", brokers, user)
		}
		if brokers > 1 && (!service.Spec.PublishNotReadyAddresses || set.PodManagementPolicy != "Parallel") {
			t.Errorf("%d brokers never find one another: %+v, %q", brokers, service.Spec, set.PodManagementPolicy)
		}
		container := pod.Containers[0]
		if len(set.VolumeClaimTemplates) != 1 ||
			container.VolumeMounts[0].Name != set.VolumeClaimTemplates[0].Metadata.Name ||
			container.VolumeMounts[0].MountPath != "/data" {
			t.Errorf("%d brokers: %+v is mounted of %+v", brokers, container.VolumeMounts, set.VolumeClaimTemplates)
		}
		for n := range brokers {
			name := fmt.Sprintf("%s-%d", found["StatefulSet"].Metadata.Name, n)
			// The image sets these.
			env := []string{"KBROKER_LISTEN=0.0.0.0:9092", "KBROKER_DATA_DIR=/data", "KBROKER_HTTP=0.0.0.0:9644"}
			for _, e := range container.Env {
				value := strings.ReplaceAll(e.Value, "$(POD_NAME)", name)
				switch e.ValueFrom.FieldRef.FieldPath {
				case "metadata.name":
					value = name
				case "metadata.labels['apps.kubernetes.io/pod-index']":
					value = fmt.Sprint(n)
				}
				if e.Name == "KBROKER_CLUSTER_KEY" {
					value = "what the secret has"
				}
				env = append(env, e.Name+"="+value)
			}
			want := map[string]string{"advertise": name + "." + service.Metadata.Name + ":9092", "data-dir": "/data"}
			if brokers > 1 {
				want["node-id"], want["join"], want["bootstrap-expect"], want["cluster-key"] = fmt.Sprint(n),
					service.Metadata.Name+":7946", fmt.Sprint(brokers), "[hidden]"
			}
			wantSettings(t, bin, name, env, want)
		}
	}
}
