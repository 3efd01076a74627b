package message

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// lastErrorCode is an upper bound for Kafka's error codes.
const lastErrorCode = 1000

// APIKey finds an API by name or key, ignoring case and underscores: InitProducerId and INIT_PRODUCER_ID are the same.
func APIKey(name string) (key int16, ok bool) {
	if n, err := strconv.ParseInt(name, 10, 16); err == nil {
		return int16(n), kmsg.RequestForKey(int16(n)) != nil
	}
	for key := range int16(kmsg.MaxKey + 1) {
		known := kmsg.RequestForKey(key) != nil
		if known && (normalizeName(APIName(key)) == normalizeName(name) ||
			normalizeName(kmsg.NameForKey(key)) == normalizeName(name)) {
			return key, true
		}
	}
	return 0, false
}

// APIName returns Kafka's name of an API.
func APIName(key int16) string {
	// This is the only API whose name in kmsg differs from Kafka's.
	if key == int16(kmsg.AlterPartitionAssignments) {
		return "AlterPartitionReassignments"
	}
	return kmsg.NameForKey(key)
}

// APINames lists the names of all APIs, in alphabetical order.
func APINames() (all []string) {
	for key := range int16(kmsg.MaxKey + 1) {
		if kmsg.RequestForKey(key) != nil {
			all = append(all, APIName(key))
		}
	}
	slices.Sort(all)
	return all
}

// ErrorName returns Kafka's name for an error code, such as NONE or NOT_COORDINATOR, or the number if it has no name.
func ErrorName(code int16) string {
	switch code {
	case 0:
		return "NONE"
	case kerr.NotLeaderForPartition.Code:
		// This is the only error whose name in kerr differs from Kafka's.
		return "NOT_LEADER_OR_FOLLOWER"
	}
	if e := kerr.TypedErrorForCode(code); e.Code == code {
		return e.Message
	}
	return strconv.Itoa(int(code))
}

// ErrorCode finds an error by Kafka's name or its number.
func ErrorCode(name string) (code int16, ok bool) {
	if n, err := strconv.ParseInt(name, 10, 16); err == nil {
		return int16(n), true
	}
	for code := int16(-1); code < lastErrorCode; code++ {
		if normalizeName(ErrorName(code)) == normalizeName(name) {
			return code, true
		}
	}
	if normalizeName(name) == normalizeName(kerr.NotLeaderForPartition.Message) {
		return kerr.NotLeaderForPartition.Code, true
	}
	return 0, false
}

// ErrorNames lists Kafka's names of all errors, in alphabetical order.
func ErrorNames() (all []string) {
	for code := int16(-1); code < lastErrorCode; code++ {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Code == code {
			all = append(all, ErrorName(code))
		}
	}
	slices.Sort(all)
	return all
}

func normalizeName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
