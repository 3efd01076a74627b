package kubernetes

import (
	"regexp"
	"testing"
)

// bootstrapVariables matches what the page says to omit when one broker grows to three.
var bootstrapVariables = regexp.MustCompile(`.*KBROKER_BOOTSTRAP_EXPECT.*\n|.*KBROKER_NODE_ID.*\n.*\n`)

func TestManifest_of_one_broker_grows_to_three(t *testing.T) {
	n := newNamespace(t)
	n.run("kubectl apply -f " + n.file(manifest(t, "One broker")))
	n.awaitRollout()
	traffic := n.startTraffic("orders")

	n.run(commands(t, "Three brokers", "create secret"))
	three := n.file(bootstrapVariables.ReplaceAllString(manifest(t, "Three brokers"), ""))
	n.run(fill(t, commands(t, "From one broker to three", "three.yaml"), "three.yaml", three))

	n.checkThreeReplicas("orders")
	traffic.checkComplete()
}

func TestManifest_of_three_brokers_stalls_no_client_in_an_update_or_in_evictions(t *testing.T) {
	n := newNamespace(t)
	n.run(commands(t, "Three brokers", "create secret"))
	n.run("kubectl apply -f " + n.file(manifest(t, "Three brokers")))
	n.awaitRollout()
	traffic := n.startTraffic("orders")

	n.run(line(t, "Rolling updates", "rollout restart"))
	n.awaitRollout()
	n.evictInTurn()
	traffic.checkTimely()
}
