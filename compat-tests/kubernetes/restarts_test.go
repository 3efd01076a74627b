package kubernetes

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// Each procedure starts just after its clients, when they have cached the pods' addresses for the longest time to come.

func TestHelm_a_rolling_update_stalls_no_client(t *testing.T) {
	n := newNamespace(t)
	n.install("three", "")
	traffic, before := n.startTraffic("orders"), n.uid(0)
	n.run(commands(t, "Rolling updates", "rollout restart"))
	expect.Equal(t, "the last pod was replaced", n.uid(0) != before, true)
	traffic.checkTimely()
}

func TestHelm_pods_that_are_replaced_without_minReadySeconds_stall_no_client(t *testing.T) {
	n := newNamespace(t)
	n.install("three", "")

	t.Run("a deleted pod", func(t *testing.T) {
		n := n.in(t)
		traffic, before := n.startTraffic("deletion"), n.uid(1)
		n.run("kubectl delete pod kbroker-1")
		n.awaitReplaced(1, before)
		traffic.checkTimely()
	})
	t.Run("three evictions", func(t *testing.T) {
		n := n.in(t)
		traffic := n.startTraffic("evictions")
		n.evictInTurn()
		traffic.checkTimely()
	})
	t.Run("an update as before Kubernetes 1.34", func(t *testing.T) {
		n := n.in(t)
		n.run("kubectl patch statefulset kbroker --patch 'spec: {minReadySeconds: 0}'")
		traffic := n.startTraffic("update")
		n.run(commands(t, "Rolling updates", "rollout restart"))
		traffic.checkTimely()
	})
}

func TestHelm_upgrades_from_the_last_release_with_its_values(t *testing.T) {
	n := newNamespace(t)
	n.run(fmt.Sprintf(`dir=%s
		git archive %s packaging/helm | tar -C "$dir" -xf -
		helm install kbroker "$dir/packaging/helm/kbroker" --set replicas=3 --set %s`,
		quote(t.TempDir()), quote(*releasedCommit), imageValues(*releasedImage)))
	n.awaitRollout()
	const upgrade = "helm upgrade kbroker packaging/helm/kbroker --reuse-values"

	t.Run("the chart with the released image", func(t *testing.T) {
		n := n.in(t)
		traffic := n.startTraffic("chart")
		n.run(upgrade)
		n.awaitRollout()
		traffic.checkTimely()
	})
	t.Run("the image", func(t *testing.T) {
		n := n.in(t)
		traffic := n.startTraffic("image")
		n.run(upgrade + " --set " + imageValues(*image))
		n.awaitRollout()
		traffic.checkTimely()
	})
	t.Run("three evictions afterwards", func(t *testing.T) {
		n := n.in(t)
		traffic := n.startTraffic("evictions")
		n.evictInTurn()
		traffic.checkTimely()
	})
}
