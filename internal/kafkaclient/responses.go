package kafkaclient

import (
	"errors"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Refused returns the error of an answer, in the broker's own words if it has any; nil if there is none.
func Refused(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil && *message != "" {
		return errors.New(*message)
	}
	return err
}

// IDs writes brokers as 1,2,3.
func IDs(ids []int32) string {
	all := make([]string, len(ids))
	for i, id := range ids {
		all[i] = strconv.Itoa(int(id))
	}
	return strings.Join(all, ",")
}
