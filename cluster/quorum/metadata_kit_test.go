package quorum

import "github.com/kbroker/kbroker/cluster/metadata"

// someID returns a different ID for each n.
func someID(n byte) (id metadata.TopicID) {
	for i := range id {
		id[i] = n + byte(i)
	}
	return id
}

func text(s string) *string { return &s }
