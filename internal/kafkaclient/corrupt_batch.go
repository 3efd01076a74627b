package kafkaclient

import (
	"errors"
	"fmt"
	"regexp"
)

// undecodedText matches kgo's error for a batch that it can't decode, which has no exported type.
var undecodedText = regexp.MustCompile(`: unable to consume offset (\d+): `)

// CorruptBatch describes the error of a poll if it is about a batch that can't be decoded, and returns nil otherwise.
// A consumer that continued would either get the same error from each poll, or miss records.
func CorruptBatch(partitionName string, err error) error {
	match, cause := undecodedText.FindStringSubmatch(err.Error()), errors.Unwrap(err)
	if match == nil || cause == nil {
		return nil
	}
	return fmt.Errorf("%s has a corrupt batch: cannot read offset %s: %w. On kbroker, run 'kbroker cluster scrub' to "+
		"repair it", partitionName, match[1], cause)
}
