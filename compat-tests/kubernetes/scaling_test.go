package kubernetes

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestHelm_grows_from_one_broker_to_four_and_shrinks_to_three(t *testing.T) {
	n := newNamespace(t)
	n.install("one", "")
	traffic, first := n.startTraffic("orders"), n.uid(0)

	n.run(commands(t, "Scaling", "cluster spread"))
	n.checkThreeReplicas("orders")

	n.run(commands(t, "Scaling", "cluster decommission"))
	n.run("kubectl wait poddisruptionbudget kbroker --for='jsonpath={.status.disruptionsAllowed}=0' --timeout=5m")
	if _, err := n.try(n.eviction(1, true)); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("eviction beside a decommissioned pod: got %v, want a rejection by the disruption budget", err)
	}
	n.run(commands(t, "Scaling", "delete pvc"))
	n.retry(n.eviction(1, true))

	n.checkThreeReplicas("orders")
	expect.Equal(t, "UID of pod 0, which must not restart", n.uid(0), first)
	traffic.checkTimely()
}

func TestHelm_kubectl_scale_forms_no_second_cluster_while_pod_0_is_down(t *testing.T) {
	n := newNamespace(t)
	n.install("one", "")
	traffic := n.startTraffic("orders")

	// An image without the broker keeps the pod down until it is deleted.
	n.run("kubectl set image pod/kbroker-0 kbroker=" + quote(*javaImage) + `
		kubectl wait pod kbroker-0 --for=condition=Ready=false --timeout=5m`)
	n.run(line(t, "Scaling", "kubectl scale"))
	for _, pod := range []string{"kbroker-1", "kbroker-2"} {
		n.retry("kubectl logs " + pod + " | grep 'waiting to join the cluster of pod 0'")
	}

	down, second := n.uid(0), n.uid(1)
	n.run("kubectl delete pod kbroker-0")
	n.awaitReplaced(0, down)
	n.run(commands(t, "Scaling", "kubectl scale"))
	n.run("kubectl get poddisruptionbudget kbroker")
	n.run(line(t, "Scaling", "cluster spread"))

	n.checkThreeReplicas("orders")
	expect.Equal(t, "UID of pod 1, which must not restart", n.uid(1), second)
	traffic.checkComplete()
}
