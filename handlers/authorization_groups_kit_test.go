package handlers

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// accepting is a group coordinator that accepts every request, so that all errors in a response come from the handler.
// Each group has offsets for the topics open and hidden, and one member that subscribes to them.
type accepting struct {
	Groups
	caller GroupCaller // of the last heartbeat
}

// with fills in a successful response: each entry gets the fields that it has in common with the request's entry.
func with[R kmsg.Response](req kmsg.Request) R {
	resp := req.ResponseKind()
	same(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem())
	return resp.(R)
}

// same copies fields of the same name and type, and does the same for the rows of arrays.
func same(from, to reflect.Value) {
	for i := range to.NumField() {
		name := to.Type().Field(i).Name
		f, t := from.FieldByName(name), to.Field(i)
		switch {
		case !f.IsValid() || name == "Version":
		case f.Type() == t.Type():
			t.Set(f)
		case t.Kind() != reflect.Slice:
		case f.Type().Elem().Kind() == reflect.Struct:
			t.Set(reflect.MakeSlice(t.Type(), f.Len(), f.Len()))
			for j := range f.Len() {
				same(f.Index(j), t.Index(j))
			}
		default: // lists of plain partition numbers or group names
			t.Set(reflect.MakeSlice(t.Type(), f.Len(), f.Len()))
			for j := range f.Len() {
				row := t.Index(j)
				for _, key := range []string{"Partition", "Group", "GroupID"} {
					if k := row.FieldByName(key); k.IsValid() && k.Type() == f.Index(j).Type() {
						k.Set(f.Index(j))
					}
				}
			}
		}
	}
}

func (w *accepting) PartitionFor(string) int32 { return 0 }

func (w *accepting) JoinGroup(_ GroupCaller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse)) {
	resp := with[*kmsg.JoinGroupResponse](r)
	resp.Protocol = text("")
	done(resp)
}
func (w *accepting) SyncGroup(_ GroupCaller, r *kmsg.SyncGroupRequest, done func(*kmsg.SyncGroupResponse)) {
	done(with[*kmsg.SyncGroupResponse](r))
}
func (w *accepting) Heartbeat(_ GroupCaller, r *kmsg.HeartbeatRequest, done func(*kmsg.HeartbeatResponse)) {
	done(with[*kmsg.HeartbeatResponse](r))
}
func (w *accepting) LeaveGroup(_ GroupCaller, r *kmsg.LeaveGroupRequest, done func(*kmsg.LeaveGroupResponse)) {
	done(with[*kmsg.LeaveGroupResponse](r))
}
func (w *accepting) OffsetCommit(_ GroupCaller, r *kmsg.OffsetCommitRequest, done func(*kmsg.OffsetCommitResponse)) {
	done(with[*kmsg.OffsetCommitResponse](r))
}
func (w *accepting) TxnOffsetCommit(r *kmsg.TxnOffsetCommitRequest, _ *storage.TxnPoint,
	done func(*kmsg.TxnOffsetCommitResponse)) {
	done(with[*kmsg.TxnOffsetCommitResponse](r))
}
func (w *accepting) OffsetDelete(_ GroupCaller, r *kmsg.OffsetDeleteRequest, done func(*kmsg.OffsetDeleteResponse)) {
	done(with[*kmsg.OffsetDeleteResponse](r))
}
func (w *accepting) DescribeGroups(_ GroupCaller, r *kmsg.DescribeGroupsRequest,
	done func(*kmsg.DescribeGroupsResponse)) {
	done(with[*kmsg.DescribeGroupsResponse](r))
}
func (w *accepting) DeleteGroups(_ GroupCaller, r *kmsg.DeleteGroupsRequest, done func(*kmsg.DeleteGroupsResponse)) {
	done(with[*kmsg.DeleteGroupsResponse](r))
}
func (w *accepting) ListGroups(_ GroupCaller, r *kmsg.ListGroupsRequest, done func(*kmsg.ListGroupsResponse)) {
	resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
	resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "g"}, {Group: "other"}}
	done(resp)
}

func (w *accepting) OffsetFetch(_ GroupCaller, r *kmsg.OffsetFetchRequest, done func(*kmsg.OffsetFetchResponse)) {
	all := []int32{0}
	if r.Topics == nil {
		r.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "open", Partitions: all}, {Topic: "hidden", Partitions: all}}
	}
	resp := with[*kmsg.OffsetFetchResponse](r)
	for i := range resp.Groups {
		if r.Groups[i].Topics == nil {
			one := []kmsg.OffsetFetchResponseGroupTopicPartition{{}}
			resp.Groups[i].Topics = []kmsg.OffsetFetchResponseGroupTopic{{Topic: "open", Partitions: one},
				{Topic: "hidden", Partitions: one}}
		}
	}
	done(resp)
}

func (w *accepting) ConsumerGroupHeartbeat(c GroupCaller, r *kmsg.ConsumerGroupHeartbeatRequest,
	done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	w.caller = c
	done(r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse))
}

func (w *accepting) ConsumerGroupDescribe(_ GroupCaller, r *kmsg.ConsumerGroupDescribeRequest,
	done func(*kmsg.ConsumerGroupDescribeResponse)) {
	resp := with[*kmsg.ConsumerGroupDescribeResponse](r)
	for i := range resp.Groups {
		m := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		m.Assignment.TopicPartitions = []kmsg.AssignmentTopicPartition{{Topic: "open"}}
		m.TargetAssignment.TopicPartitions = []kmsg.AssignmentTopicPartition{{Topic: "open"}, {Topic: "hidden"}}
		resp.Groups[i].Members = append(resp.Groups[i].Members, m)
	}
	done(resp)
}

func (w *accepting) ShareGroupHeartbeat(_ GroupCaller, r *kmsg.ShareGroupHeartbeatRequest,
	done func(*kmsg.ShareGroupHeartbeatResponse)) {
	done(r.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse))
}

func (w *accepting) ShareGroupDescribe(_ GroupCaller, r *kmsg.ShareGroupDescribeRequest,
	done func(*kmsg.ShareGroupDescribeResponse)) {
	resp := r.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	for _, id := range r.GroupIDs {
		m := kmsg.NewShareGroupDescribeResponseGroupMember()
		m.Assignment.TopicPartitions = []kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
			{Topic: "open"}, {Topic: "hidden"}}
		g := kmsg.NewShareGroupDescribeResponseGroup()
		g.GroupID, g.Members = id, append(g.Members, m)
		resp.Groups = append(resp.Groups, g)
	}
	done(resp)
}

func (w *accepting) DescribeShareGroupOffsets(r *kmsg.DescribeShareGroupOffsetsRequest,
	done func(*kmsg.DescribeShareGroupOffsetsResponse)) {
	resp := with[*kmsg.DescribeShareGroupOffsetsResponse](r)
	for i := range resp.Groups {
		if r.Groups[i].Topics == nil {
			resp.Groups[i].Topics = []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{{Topic: "open"}, {Topic: "hidden"}}
		}
	}
	done(resp)
}

func (w *accepting) AlterShareGroupOffsets(r *kmsg.AlterShareGroupOffsetsRequest,
	done func(*kmsg.AlterShareGroupOffsetsResponse)) {
	done(with[*kmsg.AlterShareGroupOffsetsResponse](r))
}

func (w *accepting) DeleteShareGroupOffsets(r *kmsg.DeleteShareGroupOffsetsRequest,
	done func(*kmsg.DeleteShareGroupOffsetsResponse)) {
	done(with[*kmsg.DeleteShareGroupOffsetsResponse](r))
}

func (w *accepting) StreamsGroupHeartbeat(_ GroupCaller, r *kmsg.StreamsGroupHeartbeatRequest,
	done streams.HeartbeatCallback) {
	done(r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse), nil)
}

func (w *accepting) StreamsGroupDescribe(_ GroupCaller, r *kmsg.StreamsGroupDescribeRequest,
	done func(*kmsg.StreamsGroupDescribeResponse)) {
	resp := with[*kmsg.StreamsGroupDescribeResponse](r)
	for i := range resp.Groups {
		s := kmsg.NewStreamsGroupDescribeResponseGroupTopologySubtopology()
		s.SourceTopics, s.StateChangelogTopics = []string{"open"}, []kmsg.TopicInfo{{Topic: "hidden"}}
		resp.Groups[i].Topology = &kmsg.StreamsGroupDescribeResponseGroupTopology{
			Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{s}}
	}
	done(resp)
}

// codes formats the error codes of a response, such as "30" or "g(open(0:0) hidden(0:29))".
func codes(resp kmsg.Response) string { return rowCodes(reflect.ValueOf(resp).Elem()) }

func rowCodes(v reflect.Value) string {
	var name, code string
	var rows []string
	for i := range v.NumField() {
		f := v.Field(i)
		switch field := v.Type().Field(i).Name; {
		case slices.Contains([]string{"Topic", "Group", "GroupID", "TransactionalID", "Key", "Partition"}, field):
			name += fmt.Sprint(f)
		case field == "ErrorCode":
			code = fmt.Sprint(f)
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct && field != "Members":
			for j := range f.Len() {
				rows = append(rows, rowCodes(f.Index(j)))
			}
		}
	}
	slices.Sort(rows) // Kafka's clients match entries by name
	line := name
	if code != "" && (code != "0" || len(rows) == 0) {
		line = strings.TrimPrefix(line+":"+code, ":")
	}
	if len(rows) > 0 {
		line += "(" + strings.Join(rows, " ") + ")"
	}
	return line
}
