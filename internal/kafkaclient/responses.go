package kafkaclient

import (
	"errors"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ResponseError returns the error of a response, with the broker's message if there is one; nil for error code 0.
func ResponseError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil && *message != "" {
		return errors.New(*message)
	}
	return err
}

// IDs formats broker IDs as 1,2,3.
func IDs(ids []int32) string {
	all := make([]string, len(ids))
	for i, id := range ids {
		all[i] = strconv.Itoa(int(id))
	}
	return strings.Join(all, ",")
}
