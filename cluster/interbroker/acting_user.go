package interbroker

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// actingUserTag identifies a tagged field that kbroker adds to the requests that the console sends for a user. It has
// the user's host, a space, and the principal. Older brokers skip it.
const actingUserTag = 19_647

// actingUserTags returns the tagged fields of a request whose sender is logged, and nil for other requests. The
// receiver gets them only if guard.KeepsTags lists the API.
func actingUserTags(r kmsg.Request) *kmsg.Tags {
	switch r := r.(type) {
	case *kmsg.DeleteTopicsRequest:
		return &r.UnknownTags
	case *kmsg.DeleteRecordsRequest:
		return &r.UnknownTags
	case *kmsg.DeleteGroupsRequest:
		return &r.UnknownTags
	case *kmsg.IncrementalAlterConfigsRequest:
		return &r.UnknownTags
	}
	return nil
}

// SetActingUser names the user for whom a request is sent, if the receiver logs that. It needs a flexible version.
func SetActingUser(r kmsg.Request, principal, host string) {
	if tags := actingUserTags(r); tags != nil {
		tags.Set(actingUserTag, []byte(host+" "+principal))
	}
}

// ActingUser returns what SetActingUser has added to a request. Any client can send the field, so it means something
// only on an internal connection.
func ActingUser(r kmsg.Request) (principal, host string, ok bool) {
	if tags := actingUserTags(r); tags != nil {
		tags.Each(func(tag uint32, value []byte) {
			if tag == actingUserTag {
				host, principal, ok = strings.Cut(string(value), " ")
			}
		})
	}
	return principal, host, ok
}
