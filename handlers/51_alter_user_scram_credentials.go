package handlers

import (
	"slices"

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
		others, rejected := h.withoutStaticUpsertions(op)
		var result any
		if result, err = h.submitChange(r, maxAdminWait, others); err == nil {
			results = append(h.explainStaticDeletions(result.([]metadata.ScramResult)), rejected...)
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

// withoutStaticUpsertions removes the users defined by --user from an operation if it sets their passwords, and returns
// an error for each of them. Such a password would be stored, but the old one would keep working.
func (h *Handlers) withoutStaticUpsertions(op metadata.AlterScramCredentials) (others metadata.AlterScramCredentials,
	rejected []metadata.ScramResult) {
	isRejected := map[string]bool{}
	for _, u := range op.Upsertions {
		switch _, isStatic := h.StaticUsers[u.User]; {
		case !isStatic:
			others.Upsertions = append(others.Upsertions, u)
		case !isRejected[u.User]:
			isRejected[u.User] = true
			rejected = append(rejected, metadata.ScramResult{User: u.User, Err: staticUserError()})
		}
	}
	for _, d := range op.Deletions {
		if !isRejected[d.User] { // a user's changes succeed or fail together
			others.Deletions = append(others.Deletions, d)
		}
	}
	return others, rejected
}

// explainStaticDeletions replaces the error for deleting a user who is defined by --user, and has no such stored
// credential. One that is stored can be deleted, because it would apply again once the flag no longer has the user.
func (h *Handlers) explainStaticDeletions(results []metadata.ScramResult) []metadata.ScramResult {
	results = slices.Clone(results)
	for i, r := range results {
		_, isStatic := h.StaticUsers[r.User]
		if code, _ := codeAndMessage(r.Err); isStatic && code == kerr.ResourceNotFound.Code {
			results[i].Err = staticUserError()
		}
	}
	return results
}

func staticUserError() *metadata.APIError {
	return metadata.NewAPIError(kerr.UnacceptableCredential, "This user is defined by the broker's --user or "+
		"--user-file flag. To change the user, edit the flag or the file and restart the broker.")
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
