package kbrokertest_test

import (
	"testing"

	"github.com/kbroker/kbroker/kbrokertest"
)

// tests are a package's tests, as Main sees them.
type tests func() int

func (t tests) Run() int { return t() }

// kafka and brokers are the broker and the cluster that the TestMain examples start. m holds the package's tests.
var (
	kafka   *kbrokertest.Broker
	brokers *kbrokertest.Cluster
	m       tests
)

func TestMain_has_its_broker_for_all_tests(t *testing.T) {
	m = func() int {
		produce(t, kafka, "orders", "a")
		if got := consume(t, kafka, "orders", 1); got[0] != "a" {
			t.Errorf("records of the broker: got %q, want \"a\"", got)
		}
		return 0
	}
	ExampleMain()
	if err := kafka.Stop(); err != nil {
		t.Error(err)
	}
	m = func() int {
		produce(t, brokers.Broker(1), "orders", "a")
		brokers.Kill(1)
		if got := consume(t, brokers.Broker(2), "orders", 1); got[0] != "a" {
			t.Errorf("records after broker 1 was killed: got %q, want \"a\"", got)
		}
		return 0
	}
	ExampleMainCluster()
}

// This is the body of func TestMain(m *testing.M). kafka is a variable of the package, of type *kbrokertest.Broker.
func ExampleMain() {
	kbrokertest.Main(m, &kafka, kbrokertest.Topic("orders", 3))
}

// This is the body of func TestMain(m *testing.M). brokers is a variable of the package, of type *kbrokertest.Cluster.
func ExampleMainCluster() {
	kbrokertest.MainCluster(m, &brokers, 3, kbrokertest.Topic("orders", 3))
}
