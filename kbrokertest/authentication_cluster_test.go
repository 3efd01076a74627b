package kbrokertest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A user's new password is accepted by every broker, and the old one is rejected. Existing connections stay open.
func TestCluster_SASL_09_a_new_password_replaces_the_old_one_on_every_broker(t *testing.T) {
	ctx := testContext(t)
	c := kbrokertest.StartCluster(t, 2, kbrokertest.Set("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
		kbrokertest.Flag("user", "admin:secret"), kbrokertest.Set("connection.failed.authentication.delay.ms", "0"))
	dial := func(id int, user, password string) *kgo.Client {
		return testkit.Client(t, kgo.SeedBrokers(c.Addr(id)), kgo.RequestRetries(0), kgo.RetryTimeout(time.Second),
			kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	}
	// request uses the connection to the client's seed broker, and no cache.
	request := func(cl *kgo.Client) error {
		_, err := cl.SeedBrokers()[0].Request(ctx, kmsg.NewPtrDescribeClusterRequest())
		return err
	}
	set := func(password string) {
		t.Helper()
		done, err := kadm.NewClient(dial(1, "admin", "secret")).AlterUserSCRAMs(ctx, nil,
			[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
		if err != nil || done.Error() != nil {
			t.Fatalf("setting alice's password: %v, %v", err, done.Error())
		}
	}
	set("old")
	// The broker that handled the request has the new password when it responds; the other one has it shortly afterwards.
	known := func(id int, password string) (cl *kgo.Client) {
		t.Helper()
		until(t, "the password "+password, func() bool {
			cl = dial(id, "alice", password)
			return request(cl) == nil
		})
		return cl
	}
	connected := []*kgo.Client{known(1, "old"), known(2, "old")}
	set("new")
	for id := 1; id <= 2; id++ {
		known(id, "new")
		if request(dial(id, "alice", "old")) == nil {
			t.Errorf("broker %d accepts the old password, want it rejected", id)
		}
		if err := request(connected[id-1]); err != nil {
			t.Errorf("a request to broker %d on an existing connection: got error %v, want none", id, err)
		}
	}
}
