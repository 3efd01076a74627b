package kbrokertest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// TestReset_removes_users_ACLs_and_quotas: users, ACLs and quotas are also removed and no longer enforced.
func TestReset_removes_users_ACLs_and_quotas(t *testing.T) {
	onOneAndThree(t, testSettingsGo, kbrokertest.Topic("orders", 1),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kbrokertest.Set("allow.everyone.if.no.acl.found", "true"), kbrokertest.Set("super.users", "User:root"))
}

func testSettingsGo(t *testing.T, b controlled, addrs ...string) {
	addr := addrs[0]
	ctx := testContext(t)
	cl := testkit.ClientOf(t, addr, kgo.DefaultProduceTopic("orders"))
	admin := kadm.NewClient(cl)
	everything := kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations().
		ResourcePatternType(kadm.ACLPatternAny)
	for range 2 {
		if _, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256,
			Iterations: 4096, Password: "secret"}}); err != nil {
			t.Fatal(err)
		}
		user := "ANONYMOUS"
		if _, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e9}}}}); err != nil {
			t.Fatal(err)
		}
		limit := "5"
		if _, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "max.connections.per.ip",
			Value: &limit}}); err != nil {
			t.Fatal(err)
		}
		// This comes last, because it revokes the permission for the other changes.
		if _, err := admin.CreateACLs(ctx, kadm.NewACLs().Topics("orders").Clusters().Deny("User:ANONYMOUS").
			DenyHosts("*").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
			t.Fatal(err)
		}
		// On each broker, once it has received the change.
		until(t, "a client without the right to write is refused", func() bool {
			return cl.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr() != nil
		})

		b.Reset(t)
		for range 10 { // more than max.connections.per.ip allowed
			if ok, _ := answered(t, testkit.Dial(t, addr), apiVersions(20), patience); !ok {
				t.Fatal("there is still a limit for connections")
			}
		}
		if err := cl.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr(); err != nil {
			t.Error(err)
		}
		if users, err := admin.DescribeUserSCRAMs(ctx); err != nil || len(users) != 0 {
			t.Errorf("users after the reset: got %v, %v, want none", users, err)
		}
		if quotas, err := admin.DescribeClientQuotas(ctx, false, nil); err != nil || len(quotas) != 0 {
			t.Errorf("quotas after the reset: got %v, %v, want none", quotas, err)
		}
		acls, err := admin.DescribeACLs(ctx, everything)
		if err != nil {
			t.Error(err)
		}
		for _, r := range acls {
			if len(r.Described) != 0 || r.Err != nil {
				t.Errorf("ACLs after the reset: got %v, %v, want none", r.Described, r.Err)
			}
		}
	}
}
