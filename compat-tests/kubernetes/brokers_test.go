package kubernetes

import (
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// imageValues returns the argument of helm --set that selects an image.
func imageValues(name string) string {
	colon := strings.LastIndex(name, ":")
	return quote("image.repository=" + name[:max(colon, 0)] + ",image.tag=" + name[colon+1:])
}

// install runs the page's helm install whose comment starts with a word, and waits for the brokers.
func (n namespace) install(comment, moreArguments string) {
	n.t.Helper()
	command := line(n.t, "With Helm", "# "+comment)
	n.run(fill(n.t, command, "image.repository=REGISTRY/kbroker", imageValues(*image)+" "+moreArguments))
	n.awaitRollout()
}

func (n namespace) awaitRollout() {
	n.t.Helper()
	n.run("kubectl rollout status statefulset kbroker")
}

// uid returns what distinguishes a broker's pod from its replacement.
func (n namespace) uid(index int) string {
	n.t.Helper()
	return n.run(fmt.Sprintf("kubectl get pod kbroker-%d --output 'jsonpath={.metadata.uid}'", index))
}

// awaitReplaced waits until a broker's pod no longer has this UID, and all brokers are ready.
func (n namespace) awaitReplaced(index int, uid string) {
	n.t.Helper()
	n.retry(fmt.Sprintf(`uid=$(kubectl get pod kbroker-%d --output 'jsonpath={.metadata.uid}')
		test "$uid" != %s`, index, uid))
	n.run(fmt.Sprintf("kubectl wait pod kbroker-%d --for=condition=Ready --timeout=5m", index))
	n.awaitRollout()
}

// eviction returns a script that evicts a broker's pod as a node drain does. It fails if the disruption budget objects.
func (n namespace) eviction(index int, dryRun bool) string {
	path := fmt.Sprintf("/api/v1/namespaces/%s/pods/kbroker-%d/eviction", n.name, index)
	if dryRun {
		path += "?dryRun=All"
	}
	return fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "kbroker-%d"}}' |
		kubectl create --raw '%s' --filename -`, index, path)
}

// evictInTurn evicts each of three brokers as soon as the disruption budget allows it.
func (n namespace) evictInTurn() {
	n.t.Helper()
	last := n.uid(2)
	for index := range 3 {
		n.retry(n.eviction(index, false))
	}
	n.awaitReplaced(2, last)
}

// checkThreeReplicas checks that each partition of a topic has three replicas.
func (n namespace) checkThreeReplicas(topic string) {
	n.t.Helper()
	rows := strings.Split(strings.TrimSpace(n.run("kubectl exec kbroker-0 -- /kbroker topic describe "+topic)), "\n")
	const replicasColumn = 2
	for _, row := range rows[1:] {
		replicas := strings.Split(strings.Fields(row)[replicasColumn], ",")
		expect.Equal(n.t, "replicas in the row "+row, len(replicas), 3)
	}
}
