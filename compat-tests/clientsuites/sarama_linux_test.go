package clientsuites

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	saramaModule    = "github.com/IBM/sarama@v1.62.0"
	toxiproxyModule = "github.com/Shopify/toxiproxy/v2@v2.11.0"
	saramaNodes     = 5
)

// saramaProperties configures the cluster that Sarama's tests expect. They reach node N through Toxiproxy, at the port
// 2909N.
const saramaProperties = `
listeners=PLAINTEXT://127.0.0.1:709@NODE@,PROXIED://127.0.0.1:909@NODE@
advertised.listeners=PLAINTEXT://127.0.0.1:709@NODE@,PROXIED://localhost:2909@NODE@
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PROXIED:PLAINTEXT,CONTROLLER:PLAINTEXT
broker.rack=@NODE@
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
auto.create.topics.enable=false
group.initial.rebalance.delay.ms=0
default.replication.factor=2
offsets.topic.replication.factor=2
transaction.state.log.replication.factor=2
transaction.state.log.min.isr=1
`

func TestSarama(t *testing.T) {
	install := func(programs string) {
		installBrokers(t, latestRelease)
		buildSuite(t, programs, saramaModule, "functional", ".")
		goCommand(t, download(t, toxiproxyModule), "build", "-o", programs+"/toxiproxy", "./cmd/server")
	}
	inNamespace(t, install, func(programs string) {
		toxiproxy := startToxiproxy(t, programs+"/toxiproxy")
		cluster := startBrokers(t, latestRelease, saramaNodes, saramaProperties)
		env := append(serveDocker(t, cluster), "TOXIPROXY_ADDR="+toxiproxy, "KAFKA_VERSION="+latestRelease)
		runSuite(t, programs, env, "testdata/sarama.tsv", "TestFuncTxnProduceAndCommitOffset")
	})
}

// startToxiproxy starts a proxy for each node, and returns the URL at which the tests inject faults.
func startToxiproxy(t *testing.T, program string) string {
	url := "http://" + proc.StartOther(t, []string{program, "-host", "127.0.0.1", "-port", "{port}"}).Addr
	for node := 1; node <= saramaNodes; node++ {
		proxy := fmt.Sprintf(`{"name": "kafka%d", "listen": "127.0.0.1:2909%[1]d", "upstream": "127.0.0.1:909%[1]d"}`, node)
		status, response := testkit.HTTP(t, http.MethodPost, url+"/proxies", proxy)
		expect.RequireEqual(t, "status of Toxiproxy's response "+response, status, http.StatusCreated)
	}
	return url
}
