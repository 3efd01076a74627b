package secure

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// otherOwners has alice make a delegation token for carol, without and with the right to do so (KIP-373).
func (p *place) otherOwners(t *testing.T, brokers []*broker) {
	alice := login{listener: "SASL_SSL", mechanism: "PLAIN", user: "alice", password: "alice-secret"}
	admin := login{listener: "SASL_SSL", mechanism: "PLAIN", user: "admin", password: "admin-secret"}
	forCarol := kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: "carol"}}
	for _, b := range brokers {
		client := kadm.NewClient(p.client(t, b, alice))
		if _, err := client.CreateDelegationToken(t.Context(), forCarol); !errors.Is(err,
			kerr.DelegationTokenAuthorizationFailed) {
			t.Errorf("%s, without the right: %v", b.name, err)
		}
		right := kmsg.NewCreateACLsRequestCreation()
		right.ResourceType, right.ResourceName = kmsg.ACLResourceTypeUser, "User:carol"
		right.Principal, right.Host = "User:alice", "*"
		right.ResourcePatternType, right.Operation = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLOperationCreateTokens
		right.PermissionType = kmsg.ACLPermissionTypeAllow
		req := kmsg.NewPtrCreateACLsRequest()
		req.Creations = append(req.Creations, right)
		resp, err := req.RequestWith(t.Context(), p.client(t, b, admin))
		if err != nil || resp.Results[0].ErrorCode != 0 {
			t.Fatalf("CreateACLs on %s: got %+v, %v, want no error", b.name, resp, err)
		}
		until(t, b.name+", with the right", func() (err error) {
			b.tokens["carol's"], err = client.CreateDelegationToken(t.Context(), forCarol)
			return err
		})
		// Only carol may write there.
		u := use{"carol's token", login{listener: "SASL_SSL", mechanism: "SCRAM-SHA-256", delegated: "carol's"},
			"write carols", works, nil}
		until(t, b.name+", "+u.name, func() error { return p.franzGo(t, b, u) })
	}
}
