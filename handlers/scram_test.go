package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/sasl"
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

func TestUserScramCredentials_ADM_03(t *testing.T) {
	b := startAdmin(t)
	altered := ask[*kmsg.AlterUserSCRAMCredentialsResponse](b, 0, upsertScram("alice", 1, 5000))
	if len(altered.Results) != 1 || altered.Results[0].ErrorCode != 0 || altered.Results[0].User != "alice" {
		t.Fatalf("%+v", altered)
	}
	stored, _ := b.node.Image().ScramCredential(sasl.ScramSHA256, "alice")
	if want := sasl.NewCredential(sasl.ScramSHA256, []byte("salted"), []byte("salt"), 5000); string(stored.StoredKey) !=
		string(want.StoredKey) || string(stored.ServerKey) != string(want.ServerKey) || string(stored.Salt) != "salt" {
		t.Error("another credential is stored")
	}
	rejected := ask[*kmsg.AlterUserSCRAMCredentialsResponse](b, 0, upsertScram("bob", 1, 1))
	wantCode(t, "too few iterations", rejected.Results[0].ErrorCode, kerr.UnacceptableCredential.Code)

	all := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](b, 0, describeScram())
	if len(all.Results) != 1 || all.Results[0].User != "alice" || len(all.Results[0].CredentialInfos) != 1 ||
		all.Results[0].CredentialInfos[0].Mechanism != 1 || all.Results[0].CredentialInfos[0].Iterations != 5000 {
		t.Errorf("%+v", all)
	}
	some := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](b, 0, describeScram("bob", "alice", "carol", "carol"))
	for i, want := range []int16{kerr.ResourceNotFound.Code, 0, kerr.DuplicateResource.Code} {
		wantCode(t, some.Results[i].User, some.Results[i].ErrorCode, want)
	}
}
