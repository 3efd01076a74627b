package handlers

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// unrestrictedAPIs are the APIs that need no permission.
var unrestrictedAPIs = []kmsg.Key{
	kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry,
	kmsg.DescribeCluster, // except for the authorized operations
}

// authorizationErrors are the authorization errors.
var authorizationErrors = []int16{kerr.TopicAuthorizationFailed.Code, kerr.GroupAuthorizationFailed.Code,
	kerr.ClusterAuthorizationFailed.Code, kerr.TransactionalIDAuthorizationFailed.Code,
	kerr.DelegationTokenRequestNotAllowed.Code}

// Without any permissions, every version of every API returns authorization errors or an empty list. The broker has no
// coordinators, so the test fails if a handler calls one before it has checked the ACLs. A denial is logged if,
// and only if, the response has an authorization error.
func TestAPIs_ACL_06_nothing_is_done_without_a_permission(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "t")
	id := b.node.Image().Topic("t").ID
	b.h.Authorizer = allow()
	b.h.Groups, b.h.ConsumerGroups, b.h.ShareGroups, b.h.StreamsGroups = unusedGroups{}, unusedConsumerGroups{},
		unusedShareGroups{}, unusedStreamsGroups{}

	panics := make(chan any, 1)
	for _, a := range APIs() {
		if slices.Contains(unrestrictedAPIs, a.Key) {
			continue
		}
		guarded := a
		guarded.handle = func(h *Handlers, r *wire.Request) {
			defer func() {
				if p := recover(); p != nil {
					panics <- p
					r.Reply(r.Body.ResponseKind())
				}
			}()
			a.handle(h, r)
		}
		b.h.table[a.Key] = &guarded

		for version := a.Min; version <= a.Max; version++ {
			req := kmsg.RequestForKey(int16(a.Key))
			fill(reflect.ValueOf(req).Elem(), id)
			lines := b.logDenials()
			resp := ask[kmsg.Response](b, version, req)
			expect.Equal(t, fmt.Sprintf("whether %s v%d logs a denial", a.Key.Name(), version),
				len(lines.Take("request denied")) > 0, deniesByACL(resp))
			select {
			case p := <-panics:
				t.Errorf("%s v%d without permissions: got the panic %q, want a rejection before any work", a.Key.Name(), version, p)
			default:
				if !rejectedResponse(reflect.ValueOf(resp).Elem()) {
					t.Errorf("%s v%d without permissions: got %+v, want authorization errors or an empty list", a.Key.Name(), version,
						resp)
				}
			}
		}
	}
	expect.Equal(t, "topics after all requests", b.node.Image().TopicNames(), []string{"t"})
}

// unusedGroups and the types after it are coordinators that must not get a request for a specific group. Their list
// responses contain one group.
type unusedGroups struct{ Groups }

func (unusedGroups) PartitionFor(string) int32 { return 0 }

func (unusedGroups) ListGroups(_ GroupCaller, _ *kmsg.ListGroupsRequest, done func(*kmsg.ListGroupsResponse)) {
	resp := kmsg.NewPtrListGroupsResponse()
	resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: "t"})
	done(resp)
}

func (unusedGroups) DescribeGroups(_ GroupCaller, r *kmsg.DescribeGroupsRequest,
	done func(*kmsg.DescribeGroupsResponse)) {
	mustBeEmpty(r.Groups)
	done(kmsg.NewPtrDescribeGroupsResponse())
}

func (unusedGroups) DeleteGroups(_ GroupCaller, r *kmsg.DeleteGroupsRequest, done func(*kmsg.DeleteGroupsResponse)) {
	mustBeEmpty(r.Groups)
	done(kmsg.NewPtrDeleteGroupsResponse())
}

func (unusedGroups) OffsetFetch(_ GroupCaller, r *kmsg.OffsetFetchRequest, done func(*kmsg.OffsetFetchResponse)) {
	mustBeEmpty(r.Groups)
	done(kmsg.NewPtrOffsetFetchResponse())
}

type unusedConsumerGroups struct{ ConsumerGroups }

func (unusedConsumerGroups) ConsumerGroupDescribe(_ GroupCaller, r *kmsg.ConsumerGroupDescribeRequest,
	done func(*kmsg.ConsumerGroupDescribeResponse)) {
	mustBeEmpty(r.Groups)
	done(kmsg.NewPtrConsumerGroupDescribeResponse())
}

type unusedShareGroups struct{ ShareGroups }

func (unusedShareGroups) ShareGroupDescribe(_ GroupCaller, r *kmsg.ShareGroupDescribeRequest,
	done func(*kmsg.ShareGroupDescribeResponse)) {
	mustBeEmpty(r.GroupIDs)
	done(kmsg.NewPtrShareGroupDescribeResponse())
}

func (unusedShareGroups) DescribeShareGroupOffsets(r *kmsg.DescribeShareGroupOffsetsRequest,
	done func(*kmsg.DescribeShareGroupOffsetsResponse)) {
	mustBeEmpty(r.Groups)
	done(kmsg.NewPtrDescribeShareGroupOffsetsResponse())
}

type unusedStreamsGroups struct{ StreamsGroups }

func (unusedStreamsGroups) StreamsGroupDescribe(_ GroupCaller, r *kmsg.StreamsGroupDescribeRequest,
	done func(*kmsg.StreamsGroupDescribeResponse)) {
	mustBeEmpty(r.Groups)
	done(kmsg.NewPtrStreamsGroupDescribeResponse())
}

func mustBeEmpty[E any](requested []E) {
	if len(requested) > 0 {
		panic("the handler has called the coordinator")
	}
}

// fill sets every name field of a request: topics to the existing topic t, and groups, transactional IDs and configs to
// the same name.
func fill(v reflect.Value, id metadata.TopicID) {
	for i := range v.NumField() {
		field, name := v.Field(i), v.Type().Field(i).Name
		switch {
		case name == "Version" || name == "UnknownTags":
		case name == "Acks":
			field.SetInt(-1)
		case strings.HasSuffix(name, "TimeoutMillis"):
			field.SetInt(5000)
		case name == "ResourceType":
			field.SetInt(int64(metadata.ResourceTopic))
		case name == "ResourcePatternType" || name == "Operation" || name == "PermissionType": // of ACLs
			field.SetInt(3)
		case name == "TopicID":
			if topic := v.FieldByName("Topic"); !topic.IsValid() || topic.Kind() != reflect.Pointer { // otherwise by name
				field.Set(reflect.ValueOf([16]byte(id)))
			}
		case field.Kind() == reflect.String:
			field.SetString("t")
		case field.Type() == reflect.TypeFor[*string]():
			field.Set(reflect.ValueOf(text("t")))
		case field.Kind() == reflect.Struct:
			fill(field, id)
		case field.Kind() == reflect.Slice && field.Type().Elem().Kind() != reflect.Uint8:
			row := reflect.New(field.Type().Elem())
			if d, ok := row.Interface().(interface{ Default() }); ok {
				d.Default()
			}
			switch row.Elem().Kind() {
			case reflect.Struct:
				fill(row.Elem(), id)
			case reflect.String:
				row.Elem().SetString("t")
			default:
			}
			field.Set(reflect.Append(field, row.Elem()))
		}
	}
}

// deniesByACL reports whether a response has an authorization error that an ACL could prevent.
func deniesByACL(resp kmsg.Response) bool {
	if dirs, ok := resp.(*kmsg.DescribeLogDirsResponse); ok && dirs.Version < 3 {
		return len(dirs.Dirs) == 0 // these versions have no error code
	}
	v := reflect.ValueOf(resp).Elem()
	rejected, _, _ := rejectedRow(v)
	code := v.FieldByName("ErrorCode")
	needsAuthentication := code.IsValid() && code.Int() == int64(kerr.DelegationTokenRequestNotAllowed.Code)
	return rejected && !needsAuthentication
}

// rejectedResponse reports whether a response rejects the whole request or each of its entries, or has an empty list.
func rejectedResponse(v reflect.Value) bool {
	code := v.FieldByName("ErrorCode")
	rejected, rows, lists := rejectedRow(v)
	isEmptyList := rows == 0 && lists > 0
	succeeded := !code.IsValid() || code.Int() == 0
	return rejected || (isEmptyList && succeeded)
}

// rejectedRow reports whether an entry has an authorization error, or has nested entries that all do. Broker addresses
// don't count as entries.
func rejectedRow(v reflect.Value) (rejected bool, rows, lists int) {
	if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
		return slices.Contains(authorizationErrors, int16(code.Int())), 0, 0
	}
	rejected = true
	for i := range v.NumField() {
		field, name := v.Field(i), v.Type().Field(i).Name
		if field.Kind() != reflect.Slice || field.Type().Elem().Kind() != reflect.Struct || name == "Brokers" {
			continue
		}
		lists++
		for j := range field.Len() {
			rows++
			row, _, _ := rejectedRow(field.Index(j))
			rejected = rejected && row
		}
	}
	return rejected && rows > 0, rows, lists
}
