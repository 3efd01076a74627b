// Package batchtest creates batches for tests.
package batchtest

import "github.com/kbroker/kbroker/storage/batch"

// Parse is like batch.Parse, but panics on an error.
func Parse(b []byte) batch.Batch {
	parsed, err := batch.Parse(b)
	if err != nil {
		panic(err)
	}
	return parsed
}
