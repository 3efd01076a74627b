package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// releasedLinkOperations are the forms of the fields that format versions 8 and 17 add to cluster link operations.
func releasedLinkOperations() []releasedCall {
	previous := metadata.Link{Name: "prod", From: []string{"kafka:9092"},
		Properties: map[string]string{"security.protocol": "SSL"}, Topics: []string{"orders.*"},
		Exclude: []string{"_schemas"}, SinceMillis: 1800000000000, BytesPerSecond: 1 << 20, IntervalMillis: 30000,
		Groups: true, Rights: true, Writable: true, Forward: true, Paused: true, Ending: true}
	restored := metadata.Link{Name: "prod", Paused: true, Restored: true}
	return []releasedCall{
		{form: "SetLink-previous", kind: callOperation,
			request: metadata.SetLink{Link: metadata.Link{Name: "prod"}, Previous: &previous}},
		{form: "SetLink-restored", kind: callOperation, request: metadata.SetLink{Link: restored, Previous: &restored}},
		{form: "SetLinkNotes-if", kind: callOperation, request: metadata.SetLinkNotes{Link: "prod",
			Notes: map[string]string{"recovering": "2"}, If: map[string]string{"recovering": "1"}}},
		{form: "MoveFollowed-compared", kind: callOperation, request: metadata.MoveFollowed{Link: "prod",
			To: metadata.Promoting, Promotion: metadata.Promotion{Topics: 2, All: true, AcceptLoss: true,
				DirectQuietMillis: 10000}}},
	}
}
