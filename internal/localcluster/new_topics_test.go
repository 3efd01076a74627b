package localcluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// withBystander runs a test with three brokers. A new client sends its first request to the active controller, and
// bystander is another broker.
func withBystander(t *testing.T, test func(t *testing.T, c *Cluster, newClient func() *kgo.Client, bystander int)) {
	synctest.Test(t, func(t *testing.T) {
		c := testkit.Must(Start(t.Context(), Spec{Brokers: 3, InProcess: true}))
		t.Cleanup(func() { testkit.Check(t, c.Close()) })
		synctest.Wait() // a part that subscribed during lagAfterTopic would wait for a mutex, which stops the clock
		controller := int(c.Broker(1).ControlledBrokers()[0].Node().Quorum().LeaderID)
		newClient := func() *kgo.Client { return testkit.ClientOf(t, c.Addr(controller), kgo.Dialer(c.Dial)) }
		test(t, c, newClient, controller%3+1)
	})
}

// lagAfterTopic makes a node apply nothing for a second once it has a topic.
func lagAfterTopic(n *cluster.Node, topic string) {
	hasLagged := false
	n.Subscribe(func(_ metadata.Delta, img *metadata.Image) {
		if !hasLagged && img.Topic(topic) != nil {
			hasLagged = true
			time.Sleep(time.Second)
		}
	})
}

func TestCreateTopic_META_32_another_broker_may_learn_of_the_topic_later(t *testing.T) {
	withBystander(t, func(t *testing.T, c *Cluster, newClient func() *kgo.Client, bystander int) {
		n := c.Broker(bystander).ControlledBrokers()[0].Node()
		lagAfterTopic(n, "first")
		testkit.CreateTopicWithoutWaiting(t, newClient(), "first", 1, 1)
		testkit.CreateTopicWithoutWaiting(t, newClient(), "second", 1, 1)
		expect.Equal(t, "whether the lagging broker has the topic at once", n.Image().Topic("second") != nil, false)

		testkit.CreateTopic(t, newClient(), "third", 1, 1)
		expect.Equal(t, "whether it has the topic after testkit.CreateTopic", n.Image().Topic("third") != nil, true)
	})
}

func TestCreateTopic_of_testkit_waits_for_a_topic_that_replaces_another(t *testing.T) {
	withBystander(t, func(t *testing.T, c *Cluster, newClient func() *kgo.Client, bystander int) {
		n := c.Broker(bystander).ControlledBrokers()[0].Node()
		lagAfterTopic(n, "t")
		testkit.CreateTopic(t, newClient(), "t", 1, 1)
		testkit.Must(kadm.NewClient(newClient()).DeleteTopic(t.Context(), "t"))
		testkit.CreateTopic(t, newClient(), "t", 2, 1)
		expect.Equal(t, "partitions on the lagging broker", len(n.Image().Topic("t").Partitions), 2)
	})
}

func TestCreateTopic_of_testkit_does_not_wait_for_a_broker_that_cannot_get_the_topic(t *testing.T) {
	for name, disturb := range map[string]func(*Cluster, int) error{
		"killed":                   (*Cluster).Kill,
		"paused":                   (*Cluster).Pause,
		"cut off from the clients": func(c *Cluster, id int) error { return c.CutOff(id, control.FromClients) },
		"cut off from the brokers": func(c *Cluster, id int) error { return c.CutOff(id, control.FromBrokers) },
	} {
		t.Run(name, func(t *testing.T) {
			withBystander(t, func(t *testing.T, c *Cluster, newClient func() *kgo.Client, bystander int) {
				testkit.Check(t, disturb(c, bystander))
				testkit.CreateTopic(t, newClient(), "t", 1, 1)
				for id := 1; id <= 3; id++ {
					if id != bystander && c.Broker(id).ControlledBrokers()[0].Node().Image().Topic("t") == nil {
						t.Errorf("broker %d doesn't have the topic", id)
					}
				}
			})
		})
	}
}
