package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterUserScramCredentials (key 51) sets and removes SCRAM credentials. When the response is sent, clients can already
// log in to this broker with the new credentials. Clients send salted passwords; only the keys derived from them are
// stored.
func (h *Handlers) alterUserScramCredentials(r *wire.Request) {
	req := r.Body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	op := scramAlterations(req)
	var results []metadata.ScramResult
	var err error
	if h.mayCluster(r, kmsg.ACLOperationAlter) {
		others, rejected := h.withoutStaticUsers(op)
		var result any
		if result, err = h.submitChange(r, maxAdminWait, others); err == nil {
			results = append(result.([]metadata.ScramResult), rejected...)
		}
	} else {
		err = metadata.NewAPIError(kerr.ClusterAuthorizationFailed, "Cluster authorization failed.")
	}
	if err != nil {
		named := map[string]bool{}
		add := func(user string) {
			if !named[user] {
				named[user] = true
				results = append(results, metadata.ScramResult{User: user})
			}
		}
		for _, d := range op.Deletions {
			add(d.User)
		}
		for _, u := range op.Upsertions {
			add(u.User)
		}
	}
	for _, result := range results {
		row := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		row.User = result.User
		if err != nil {
			row.ErrorCode, row.ErrorMessage = h.topLevelError(err)
		} else {
			row.ErrorCode, row.ErrorMessage = codeAndMessage(result.Err)
		}
		resp.Results = append(resp.Results, row)
	}
	r.Reply(resp)
}

// withoutStaticUsers removes the users defined by --user from an operation, and returns an error for each of them. A
// change to such a user would be stored, but the old password would keep working.
func (h *Handlers) withoutStaticUsers(op metadata.AlterScramCredentials) (others metadata.AlterScramCredentials,
	rejected []metadata.ScramResult) {
	seen := map[string]bool{}
	own := func(user string) bool {
		_, is := h.StaticUsers[user]
		if is && !seen[user] {
			seen[user] = true
			rejected = append(rejected, metadata.ScramResult{User: user,
				Err: metadata.NewAPIError(kerr.UnacceptableCredential,
					"This user is defined by the broker's --user or --user-file flag. To change the user, edit the flag or "+
						"the file and restart the broker.")})
		}
		return is
	}
	for _, d := range op.Deletions {
		if !own(d.User) {
			others.Deletions = append(others.Deletions, d)
		}
	}
	for _, u := range op.Upsertions {
		if !own(u.User) {
			others.Upsertions = append(others.Upsertions, u)
		}
	}
	return others, rejected
}

func scramAlterations(req *kmsg.AlterUserSCRAMCredentialsRequest) (op metadata.AlterScramCredentials) {
	for _, d := range req.Deletions {
		op.Deletions = append(op.Deletions, metadata.ScramDeletion{User: d.Name, Mechanism: d.Mechanism})
	}
	for _, u := range req.Upsertions {
		up := metadata.ScramUpsertion{User: u.Name, Mechanism: u.Mechanism}
		up.Credential.Iterations = u.Iterations
		if name := metadata.ScramMechanismName(u.Mechanism); name != "" {
			c := sasl.NewCredential(name, u.SaltedPassword, u.Salt, int(u.Iterations))
			up.Credential.Salt, up.Credential.StoredKey, up.Credential.ServerKey = c.Salt, c.StoredKey, c.ServerKey
		}
		op.Upsertions = append(op.Upsertions, up)
	}
	return op
}
