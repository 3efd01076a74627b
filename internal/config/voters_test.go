package config

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestVoters_on_several_machines_form_a_cluster(t *testing.T) {
	three := "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093"
	c, err := load(t, given{env: map[string]string{"KAFKA_CONTROLLER_QUORUM_VOTERS": three,
		"KAFKA_NODE_ID": "2", "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw"}})
	testkit.Check(t, err)
	if c.Cluster == nil || c.Cluster.BootstrapExpect != 3 || c.NodeID != 2 ||
		!slices.Equal(c.Cluster.Join, []string{"kafka-1:7946", "kafka-2:7946", "kafka-3:7946"}) ||
		!strings.Contains(string(c.Cluster.Key), c.ClusterID) || c.Cluster.KeyNote == "" {
		t.Errorf("the cluster: got %+v, want node 2 to join all 3 voters, with a key derived from the cluster ID and a "+
			"note", c.Cluster)
	}
	own, err := load(t, given{args: []string{"--cluster-key=" + clusterKey}, env: map[string]string{
		"KAFKA_CONTROLLER_QUORUM_VOTERS": three, "CLUSTER_ID": "x"}})
	if err != nil || string(own.Cluster.Key) != clusterKey || own.Cluster.KeyNote != "" {
		t.Errorf("with --cluster-key: got %+v, %v, want that key and no note", own.Cluster, err)
	}
	_, err = load(t, given{env: map[string]string{"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:1,2@a:2", "CLUSTER_ID": "x"}})
	if err == nil || !strings.Contains(err.Error(), "--join") {
		t.Errorf("two voters on one host: got error %v, want one that suggests --join", err)
	}
}

// Apache's example of controllers in containers of their own.
func TestVoters_dedicated_controllers_bootstrap_and_brokers_join_them(t *testing.T) {
	const three = "1@controller-1:9093,2@controller-2:9093,3@controller-3:9093"
	node := func(id, roles, voters, listeners string, more ...string) given {
		env := map[string]string{"KAFKA_NODE_ID": id, "KAFKA_PROCESS_ROLES": roles, "KAFKA_LISTENERS": listeners,
			"KAFKA_CONTROLLER_QUORUM_VOTERS": voters, "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
			"KAFKA_INTER_BROKER_LISTENER_NAME": "PLAINTEXT", "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT"}
		for _, m := range more {
			name, value, _ := strings.Cut(m, "=")
			env[name] = value
		}
		return given{env: env}
	}
	joins := []string{"controller-1:7946", "controller-2:7946", "controller-3:7946"}
	for _, c := range []struct {
		name string
		given
		alone     bool
		expect    int
		join      []string
		internal  string
		listeners int
	}{
		{"a controller", node("2", "controller", three, "CONTROLLER://:9093"), true, 3, joins, ":9093", 0},
		{"a broker", node("4", "broker", three, "PLAINTEXT://:19092,PLAINTEXT_HOST://:9092"), false, 0, joins, ":9093", 2},
		{"a broker whose clients have the port 9093", node("4", "broker", three, "PLAINTEXT://:19092,PLAINTEXT_HOST://:9093"),
			false, 0, joins, ":9193", 2},
		{"the only controller", node("1", "controller", "1@controller:9093", "CONTROLLER://:9093"), true, 1,
			[]string{"controller:7946"}, ":9093", 0},
		{"its broker", node("2", "broker", "1@controller:9093", "PLAINTEXT://:9092"), false, 0, []string{"controller:7946"},
			":9093", 1},
		{"a controller that is called a broker", node("1", "broker", three, "PLAINTEXT://:9092"), false, 3, joins, ":9093",
			1},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := mustLoad(t, c.given)
			if got.Cluster == nil || got.Static.ControllerOnly() != c.alone || got.Cluster.BootstrapExpect != c.expect ||
				!slices.Equal(got.Cluster.Join, c.join) || got.Cluster.Internal != c.internal || got.Cluster.Gossip != ":7946" ||
				len(got.Listeners) != c.listeners || got.Control == c.alone || got.Cluster.Key == "" {
				t.Errorf("got the cluster %+v and the listeners %+v, want those of %+v", got.Cluster, got.Listeners, c)
			}
			if slices.Contains(got.Ignored, "controller.quorum.voters") {
				t.Error("the voters count as ignored")
			}
		})
	}
	for name, c := range map[string]struct {
		given
		want string
	}{
		"a controller that is no voter": {node("4", "controller", three, "CONTROLLER://:9093"), "node.id"},
		"no id in common":               {node("4", "broker", three, "PLAINTEXT://:9092", "CLUSTER_ID="), "CLUSTER_ID"},
		"localhost and others":          {node("4", "broker", "1@localhost:9093,2@b:9093", "PLAINTEXT://:9092"), "localhost"},
		"no port":                       {node("4", "broker", "1@a,2@b:9093", "PLAINTEXT://:9092"), "ID@HOST:PORT"},
	} {
		if _, err := load(t, c.given); err == nil || !strings.Contains(err.Error(), c.want) ||
			!strings.Contains(err.Error(), "KAFKA_CONTROLLER_QUORUM_VOTERS") {
			t.Errorf("%s: got error %v, want %q and the variable's name", name, err, c.want)
		}
	}
}

// Kafka's own controller.properties and broker.properties, and clusters with controllers at several ports of localhost.
func TestVoters_on_one_machine_get_distinct_loopback_ports_and_need_no_key(t *testing.T) {
	for _, c := range []struct {
		name       string
		properties string
		expect     int
		join       []string
		gossip     string
		internal   string
		http       string
	}{
		{"Kafka's controller.properties", `process.roles=controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://:9093
advertised.listeners=CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
`, 1, []string{"127.0.0.1:7946"}, "127.0.0.1:7946", "127.0.0.1:9093", "127.0.0.1:9645"},
		{"Kafka's broker.properties", `process.roles=broker
node.id=2
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://localhost:9092
inter.broker.listener.name=PLAINTEXT
controller.listener.names=CONTROLLER
`, 0, []string{"127.0.0.1:7946"}, "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:9644"},
		{"the second of two that are both", `node.id=2
controller.quorum.voters=1@localhost:9093,2@localhost:9095
listeners=PLAINTEXT://localhost:9094,CONTROLLER://localhost:9095
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
`, 2, []string{"127.0.0.1:7946", "127.0.0.1:7948"}, "127.0.0.1:7948", "127.0.0.1:9095", "127.0.0.1:9646"},
		{"another controller that joins", `process.roles=controller
node.id=3
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://:9097
controller.listener.names=CONTROLLER
`, 0, []string{"127.0.0.1:7946"}, "127.0.0.1:7950", "127.0.0.1:9097", "127.0.0.1:9649"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := mustLoad(t, given{file: map[string]string{"server.properties": c.properties}})
			if got.Cluster == nil || got.Cluster.BootstrapExpect != c.expect || !slices.Equal(got.Cluster.Join, c.join) ||
				got.Cluster.Gossip != c.gossip || got.Cluster.Internal != c.internal || got.HTTP != c.http ||
				got.Cluster.Key != "" {
				t.Errorf("got the cluster %+v and HTTP at %s, want no key and the values of %+v", got.Cluster, got.HTTP, c)
			}
		})
	}
}

func TestControllerListeners_omit_the_ports_that_kbroker_uses(t *testing.T) {
	const one, two = "1@a:9093", "1@a:9093,2@b:9093"
	for _, c := range []struct {
		voters, listener string
		want             []string
	}{
		{one, ":9093", []string{":9093"}},
		{one, ":9644", nil},
		{one, ":0", nil},
		{two, ":9093", nil},
		{two, ":7946", nil},
		{two, "a:29093", []string{"a:29093"}},
	} {
		got := mustLoad(t, given{env: map[string]string{"KAFKA_NODE_ID": "1", "CLUSTER_ID": someClusterID,
			"KAFKA_CONTROLLER_QUORUM_VOTERS": c.voters, "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
			"KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://" + c.listener}})
		if !slices.Equal(got.ControllerListeners, c.want) {
			t.Errorf("controller listeners for voters %s and listener %s: got %q, want %q",
				c.voters, c.listener, got.ControllerListeners, c.want)
		}
	}
}

// kraftNode returns the variables of a node with Kafka's quorum settings.
func kraftNode(id, roles, voters, listeners string, more ...string) given {
	return variables(append(more, "KAFKA_NODE_ID="+id, "KAFKA_PROCESS_ROLES="+roles, "KAFKA_LISTENERS="+listeners,
		"KAFKA_CONTROLLER_QUORUM_VOTERS="+voters, "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER")...)
}

func TestOnlyVoter_moves_its_internal_port_only_for_a_client_listener(t *testing.T) {
	for _, c := range []struct{ listeners, internal, want string }{
		{"PLAINTEXT://:9092,CONTROLLER://:9093", "", ":9093"},
		{"PLAINTEXT://:9092,CONTROLLER://:19093", "", ":9093"},
		{"PLAINTEXT://:9093,CONTROLLER://:19093", "", ":9193"},
		{"PLAINTEXT://:9093,CONTROLLER://:19093", ":7000", ":7000"},
	} {
		got := mustLoad(t, kraftNode("1", "broker,controller", "1@localhost:19093", c.listeners, "CLUSTER_ID=x",
			"KBROKER_BOOTSTRAP_EXPECT=1", "KBROKER_CLUSTER_KEY="+clusterKey, "KBROKER_INTERNAL="+c.internal))
		expect.Equal(t, "internal address, gossip address and key with "+c.listeners,
			[]string{got.Cluster.Internal, got.Cluster.Gossip, string(got.Cluster.Key)}, []string{c.want, ":7946", clusterKey})
	}
}

func TestOnlyVoter_on_loopback_is_also_looked_for_at_the_default_gossip_port(t *testing.T) {
	const key, one, client = "KBROKER_CLUSTER_KEY=" + clusterKey, "1@localhost:19093", "PLAINTEXT://:9094"
	const derived, standard = "127.0.0.1:17946", "127.0.0.1:7946"
	for name, c := range map[string]struct {
		given
		join  []string
		other string
	}{
		"a broker with a key": {kraftNode("2", "broker", one, client, key), []string{derived, standard}, standard},
		"without a key":       {kraftNode("2", "broker", one, client), []string{derived}, ""},
		"the usual port":      {kraftNode("2", "broker", "1@localhost:9093", client, key), []string{standard}, ""},
		"the voter itself":    {kraftNode("1", "controller", one, "CONTROLLER://:19093", key), []string{derived}, ""},
		"one of two voters": {kraftNode("3", "broker", one+",2@localhost:19095", client, key),
			[]string{derived, "127.0.0.1:17948"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := mustLoad(t, c.given).Cluster
			expect.Equal(t, "addresses to join", got.Join, c.join)
			expect.Equal(t, "the controller's other gossip address", got.Controllers[0].OtherGossip, c.other)
		})
	}
}

// The voter has port 9644 whatever its listener is, and a broker with port 9092 derives the same.
func TestOnlyVoter_on_loopback_and_its_brokers_may_take_a_free_HTTP_port(t *testing.T) {
	const key, client = "KBROKER_CLUSTER_KEY=" + clusterKey, "PLAINTEXT://:9092"
	for name, c := range map[string]struct {
		given
		want string
	}{
		"the voter": {kraftNode("1", "broker,controller", "1@localhost:9093", client, key, "KBROKER_BOOTSTRAP_EXPECT=1"),
			"127.0.0.1:0"},
		"a broker":           {kraftNode("2", "broker", "1@localhost:9093", client), "127.0.0.1:0"},
		"in production":      {kraftNode("2", "broker", "1@localhost:9093", client, "KBROKER_PROFILE=production"), ""},
		"on another machine": {kraftNode("2", "broker", "1@192.0.2.1:9093", client, key), ""},
	} {
		t.Run(name, func(t *testing.T) { expect.Equal(t, "fallback address", mustLoad(t, c.given).FallbackHTTP, c.want) })
	}
}

func TestDerivedKey_the_warning_names_the_addresses_and_their_flags(t *testing.T) {
	for want, more := range map[string][]string{
		"internal address :9093 (all interfaces) and the gossip address :7946 (all interfaces) can": nil,
		"internal address 192.0.2.1:9093 and the gossip address 0.0.0.0:7946 (all interfaces) can": {
			"KBROKER_INTERNAL=192.0.2.1:9093", "KBROKER_GOSSIP=0.0.0.0:7946"},
	} {
		t.Run(want, func(t *testing.T) {
			note := mustLoad(t, kraftNode("1", "controller", "1@192.0.2.1:9093", "CONTROLLER://:9093",
				append(more, "CLUSTER_ID=x")...)).Cluster.KeyNote
			if !strings.Contains(note, want) || !strings.Contains(note, "--internal and --gossip") {
				t.Errorf("got the warning %q, want %q and both flags", note, want)
			}
		})
	}
}

func TestDerivedKey_binds_the_cluster_ports_to_the_address_of_the_controller_listener(t *testing.T) {
	const private, everywhere = "CONTROLLER://10.8.0.1:9093", ":9093 :7946"
	for name, c := range map[string]struct {
		roles, listeners, variable string
		want                       string
		warns                      bool
	}{
		"a controller": {listeners: private, want: "10.8.0.1:9093 10.8.0.1:7946"},
		"IPv6":         {listeners: "CONTROLLER://[fd00::1]:19093", want: "[fd00::1]:9093 [fd00::1]:7946"},
		"a client listener on 9093": {roles: "broker,controller", listeners: "PLAINTEXT://:9093,CONTROLLER://10.8.0.1:9094",
			want: "10.8.0.1:9193 10.8.0.1:7946"},
		"another port there": {listeners: private, variable: "KBROKER_INTERNAL=10.8.0.1:9000",
			want: "10.8.0.1:9000 10.8.0.1:7946"},
		"another network": {listeners: private, variable: "KBROKER_INTERNAL=10.9.0.1:9093", want: "10.9.0.1:9093 :7946",
			warns: true},
		"a key": {listeners: private, variable: "KBROKER_CLUSTER_KEY=sixteen-characters", want: everywhere},
		"an advertised host": {listeners: private, variable: "KBROKER_CLUSTER_ADVERTISE=a", want: everywhere,
			warns: true},
		"a host name":            {listeners: "CONTROLLER://controller-1:9093", want: everywhere, warns: true},
		"all addresses":          {listeners: "CONTROLLER://0.0.0.0:9093", want: everywhere, warns: true},
		"no controller listener": {roles: "broker", listeners: "PLAINTEXT://10.8.0.1:9092", want: everywhere, warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			id := "1"
			if c.roles == "broker" {
				id = "4"
			}
			got := mustLoad(t, kraftNode(id, cmp.Or(c.roles, "controller"), "1@10.8.0.1:9093,2@10.8.0.2:9093,3@10.8.0.3:9093",
				c.listeners, strings.Fields("CLUSTER_ID=x "+c.variable)...)).Cluster
			expect.Equal(t, "the internal and gossip addresses", got.Internal+" "+got.Gossip, c.want)
			expect.Equal(t, "whether there is a warning", got.KeyNote != "", c.warns)
		})
	}
}
