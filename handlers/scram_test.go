package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func upsertScram(user string, mechanism int8, iterations int32) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword = user, mechanism, iterations, []byte("salt"),
		[]byte("salted")
	req.Upsertions = append(req.Upsertions, u)
	return req
}

func describeScram(users ...string) *kmsg.DescribeUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range users {
		u := kmsg.NewDescribeUserSCRAMCredentialsRequestUser()
		u.Name = name
		req.Users = append(req.Users, u)
	}
	return req
}

func TestUserScramCredentials_ADM_03_are_validated_stored_and_described(t *testing.T) {
	b := startAdmin(t)
	altered := ask[*kmsg.AlterUserSCRAMCredentialsResponse](b, 0, upsertScram("alice", 1, 5000))
	expect.RequireEqual(t, "results of the upsertion", len(altered.Results), 1)
	expect.RequireEqual(t, "user of the upsertion", altered.Results[0].User, "alice")
	if !expect.ErrorCode(t, "upsertion", altered.Results[0].ErrorCode, nil) {
		t.FailNow()
	}
	stored, _ := b.node.Image().ScramCredential(sasl.ScramSHA256, "alice")
	credential := sasl.NewCredential(sasl.ScramSHA256, []byte("salted"), []byte("salt"), 5000)
	expect.Equal(t, "stored key", string(stored.StoredKey), string(credential.StoredKey))
	expect.Equal(t, "server key", string(stored.ServerKey), string(credential.ServerKey))
	expect.Equal(t, "salt", string(stored.Salt), "salt")

	rejected := ask[*kmsg.AlterUserSCRAMCredentialsResponse](b, 0, upsertScram("bob", 1, 1))
	expect.ErrorCode(t, "upsertion with too few iterations", rejected.Results[0].ErrorCode, kerr.UnacceptableCredential)

	all := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](b, 0, describeScram())
	expect.RequireEqual(t, "users with credentials", len(all.Results), 1)
	expect.Equal(t, "user with credentials", all.Results[0].User, "alice")
	expect.Equal(t, "credentials of alice", all.Results[0].CredentialInfos,
		[]kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{{Mechanism: 1, Iterations: 5000}})

	some := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](b, 0, describeScram("bob", "alice", "carol", "carol"))
	for i, want := range []*kerr.Error{kerr.ResourceNotFound, nil, kerr.DuplicateResource} {
		expect.ErrorCode(t, "description of user "+some.Results[i].User, some.Results[i].ErrorCode, want)
	}
}
