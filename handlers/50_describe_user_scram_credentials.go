package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeUserScramCredentials (key 50) returns the SCRAM mechanisms and iteration counts of users. If the request
// names no users, it lists all users.
func (h *Handlers) describeUserScramCredentials(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if !h.mayCluster(r, kmsg.ACLOperationDescribe) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		for range req.Users {
			row := kmsg.NewDescribeUserSCRAMCredentialsResponseResult() // Kafka omits the user name
			row.ErrorCode = resp.ErrorCode
			resp.Results = append(resp.Results, row)
		}
		r.Reply(resp)
		return
	}
	resp.ErrorMessage = text("") // Kafka sends an empty message, not null, here and in each entry
	img := h.Metadata.Image()
	var names []string
	count := map[string]int{}
	for _, u := range req.Users {
		count[u.Name]++
		if count[u.Name] == 1 {
			names = append(names, u.Name)
		}
	}
	if len(names) == 0 {
		names = slices.Sorted(img.ScramUsers())
	}
	resp.Results = make([]kmsg.DescribeUserSCRAMCredentialsResponseResult, 0, len(names))
	for _, name := range names {
		row := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		row.User, row.ErrorMessage = name, text("")
		switch {
		case count[name] > 1:
			row.ErrorCode, row.ErrorMessage = kerr.DuplicateResource.Code,
				text("Cannot describe SCRAM credentials for the same user twice in a single request: "+name)
		default:
			for _, m := range img.ScramMechanisms(name) {
				info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
				info.Mechanism, info.Iterations = m.Mechanism, m.Iterations
				row.CredentialInfos = append(row.CredentialInfos, info)
			}
			if len(row.CredentialInfos) == 0 {
				row.ErrorCode, row.ErrorMessage = kerr.ResourceNotFound.Code,
					text("Attempt to describe a user credential that does not exist: "+name)
			}
		}
		resp.Results = append(resp.Results, row)
	}
	r.Reply(resp)
}
