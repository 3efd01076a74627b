package kubernetes

import (
	"regexp"
	"testing"
)

// bootstrapVariables matches what the page says to omit when one broker grows to three.
var bootstrapVariables = regexp.MustCompile(`.*KBROKER_BOOTSTRAP_EXPECT.*\n|.*KBROKER_NODE_ID.*\n.*\n`)

const oneBroker, threeBrokers = "one-broker.yaml", "three-brokers.yaml"

// apply runs the commands of a section, with content as the reader's copy of the manifest that they name.
func (n namespace) apply(title, name, content string) {
	n.t.Helper()
	n.run(fill(n.t, commands(n.t, title, name), name, n.file(content)))
}

func TestManifest_of_one_broker_grows_to_three(t *testing.T) {
	n := newNamespace(t)
	n.apply("One broker", oneBroker, manifest(t, oneBroker))
	n.awaitRollout()
	traffic := n.startTraffic("orders")

	n.run(line(t, "Three brokers", "create secret"))
	n.apply("From one broker to three", threeBrokers, bootstrapVariables.ReplaceAllString(manifest(t, threeBrokers), ""))

	n.checkThreeReplicas("orders")
	traffic.checkComplete()
}

func TestManifest_of_three_brokers_stalls_no_client_in_an_update_or_in_evictions(t *testing.T) {
	n := newNamespace(t)
	n.apply("Three brokers", threeBrokers, manifest(t, threeBrokers))
	n.awaitRollout()
	traffic := n.startTraffic("orders")

	n.run(line(t, "Rolling updates", "rollout restart"))
	n.awaitRollout()
	n.evictInTurn()
	traffic.checkTimely()
}
