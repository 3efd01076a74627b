package quorum

// someID returns a different ID for each n.
func someID(n byte) (id [16]byte) {
	for i := range id {
		id[i] = n + byte(i)
	}
	return id
}

func text(s string) *string { return &s }
