package kubernetes

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// productionValues adapts production.yaml to a small cluster without the Prometheus operator and load balancers.
const productionValues = "-f packaging/helm/production.yaml --set 'users[0].name=admin,users[0].password=xyzzy' " +
	"--set serviceMonitor.enabled=false,prometheusRule.enabled=false,external.type=ClusterIP " +
	"--set resources.requests.cpu=10m,storage.size=1Gi"

// startSecureTraffic creates a topic with the page's command, and starts clients with TLS and SASL on it.
func (n namespace) startSecureTraffic(topic, bootstrap string) *traffic {
	n.t.Helper()
	n.run(fill(n.t, line(n.t, "With Helm", "topic create"), "orders", topic))
	return n.startClients(topic, "bootstrap.servers="+bootstrap+`
		security.protocol=SASL_SSL
		ssl.truststore.type=PEM
		ssl.truststore.location=/tmp/ca.crt
		sasl.mechanism=SCRAM-SHA-256
		sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="xyzzy";`)
}

func TestHelm_with_TLS_and_a_user_changes_its_key_and_gets_external_access(t *testing.T) {
	n := newNamespace(t)
	n.install("three", productionValues)
	n.run(commands(t, "With Helm", "/kbroker status"))
	ca := n.run(`kubectl get secret kbroker-tls --output 'jsonpath={.data.ca\.crt}' | openssl base64 -d -A`)
	n.writeClientFile("/tmp/ca.crt", ca)
	internal := "kbroker." + n.name + ".svc:9092"
	const key = "kubectl get secret kbroker-key --output 'jsonpath={.data.key}'"

	t.Run("a new cluster key", func(t *testing.T) {
		n := n.in(t)
		traffic, before := n.startSecureTraffic("key", internal), n.run(key)
		n.run(commands(t, "Changing the cluster key", "patch secret"))
		expect.Equal(t, "the key has changed", n.run(key) != before, true)
		traffic.checkComplete()
	})
	t.Run("the update for external access", func(t *testing.T) {
		n := n.in(t)
		traffic := n.startSecureTraffic("update", internal)
		// In this domain, the cluster's DNS maps each broker's name to its Service.
		n.run(fill(t, commands(t, "Clients outside Kubernetes", "external.enabled"), "kafka.example.com", n.name+".svc"))
		n.awaitRollout()
		traffic.checkTimely()
	})
	t.Run("clients of the external listener", func(t *testing.T) {
		n.in(t).startSecureTraffic("external", "kbroker-0."+n.name+".svc:9094").checkTimely()
	})
}
