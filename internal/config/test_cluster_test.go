package config

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func loadThreeBrokers(t *testing.T, args ...string) ([]*Config, error) {
	t.Helper()
	return LoadTestCluster(newMerger(), parsedFlags(t, args...), []string{"KBROKER_DATA_DIR=memory:"}, 3)
}

func TestLoadTestCluster_gives_each_broker_its_ID_and_port(t *testing.T) {
	for listen, want := range map[string][]string{
		"":                      {"1 localhost:9092", "2 localhost:9093", "3 localhost:9094"},
		"localhost:0":           {"1 localhost:0", "2 localhost:0", "3 localhost:0"},
		"PLAINTEXT://[::1]:999": {"1 [::1]:999", "2 [::1]:1000", "3 [::1]:1001"},
		":65533":                {"1 :65533", "2 :65534", "3 :65535"},
	} {
		var args, got []string
		if listen != "" {
			args = []string{"--listen", listen}
		}
		for _, c := range testkit.Must(loadThreeBrokers(t, args...)) {
			got = append(got, fmt.Sprint(c.NodeID, " ", c.Listeners[0].Addresses[0]))
		}
		expect.Equal(t, "the brokers of --listen "+listen, got, want)
	}
}

func TestLoadTestCluster_divides_the_memory_budget(t *testing.T) {
	machine, _ := MachineMemory()
	for _, c := range testkit.Must(loadThreeBrokers(t, "--memory-budget=48MiB")) {
		expect.Equal(t, "a broker's part of 48 MiB", c.MemoryBudget, 16<<20)
	}
	if got := testkit.Must(loadThreeBrokers(t))[2].MemoryBudget; machine > 0 && got != machine/2/3 {
		t.Errorf("a broker's default budget is %d bytes, want a sixth of the machine's %d", got, machine)
	}
}

func TestLoadTestCluster_applies_properties_to_all_brokers_and_warns_once(t *testing.T) {
	var got []string
	for _, c := range testkit.Must(loadThreeBrokers(t, "--set=broker.session.timeout.ms=7000", "--set=port=1")) {
		got = append(got, fmt.Sprint(c.Static.Long("broker.session.timeout.ms"),
			c.Static.Long("group.consumer.heartbeat.interval.ms"), len(c.Warnings)))
	}
	expect.Equal(t, "the session timeout, a test broker's heartbeat and the number of warnings", got,
		[]string{"7000 100 1", "7000 100 0", "7000 100 0"})
}

func TestLoadTestCluster_rejects_the_settings_of_one_broker(t *testing.T) {
	for flag, reason := range map[string]string{
		"--node-id=1":                                    "flag --node-id: can't be used with 3 brokers: " + namesNodeID,
		"--set=node.id=1":                                "node.id: can't be used with 3 brokers: " + namesNodeID,
		"--override=broker.id=1":                         namesNodeID,
		"--advertise=kafka:9092":                         namesAddress,
		"--cluster-advertise=kafka":                      namesAddress,
		"--set=listeners=PLAINTEXT://:9092":              namesAddress,
		"--set=advertised.listeners=PLAINTEXT://a:9092":  namesAddress,
		"--join=localhost:7946":                          namesPeers,
		"--gossip=localhost:7946":                        namesPeers,
		"--internal=localhost:9093":                      namesPeers,
		"--set=controller.quorum.voters=1@a:9093":        namesPeers,
		"--set=controller.quorum.bootstrap.servers=a:93": namesPeers,
		"--bootstrap-expect=3":                           formsOwn,
		"--pod-index=1":                                  formsOwn,
		"--data-dir=data":                                needsData,
		"--set=log.dirs=data":                            needsData,
		"--restore=snapshot":                             needsData,
		"--set=process.roles=controller":                 "serve no clients",
		"--listen=localhost:9092,localhost:19092":        "exactly one address",
		"--listen=localhost:65534":                       "at most 65533",
		"--memory-budget=47MiB":                          "at least 48 MiB",
		"--config=" + testkit.TempFile(t, "server.properties", "node.id=1"): namesNodeID,
	} {
		_, err := loadThreeBrokers(t, flag)
		expect.ErrorContains(t, "three brokers with "+flag, err, reason)
	}

	_, err := loadThreeBrokers(t, "--advertise=auto", "--set=broker.id=-1", "--data-dir=memory:", "--set=broker.rack=a")
	expect.RequireNoError(t, "three brokers with settings that name none of them", err)
}
