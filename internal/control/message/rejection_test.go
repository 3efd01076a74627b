package message

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/handlers"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// places lists the first version in which each response has a top-level error and row-level errors. Responses that are
// not listed have a single error code. DescribeLogDirs version 1 has errors only for directories, which requests do not
// name.
const places = `
Produce 3: topics.partitions topics.partitions
Fetch 4: topics.partitions topics.partitions
Fetch 7: . topics.partitions
ListOffsets 1: topics.partitions topics.partitions
Metadata 0: topics topics
Metadata 13: . topics
OffsetCommit 2: topics.partitions topics.partitions
OffsetFetch 1: topics.partitions topics.partitions
OffsetFetch 2: . topics.partitions
OffsetFetch 8: groups groups.topics.partitions
FindCoordinator 4: coordinators coordinators
LeaveGroup 3: . members
DescribeGroups 0: groups groups
CreateTopics 2: topics topics
DeleteTopics 1: topics topics
DeleteRecords 0: topics.partitions topics.partitions
OffsetForLeaderEpoch 2: topics.partitions topics.partitions
AddPartitionsToTxn 0: topics.partitions topics.partitions
AddPartitionsToTxn 4: . transactions.topics.partitions
WriteTxnMarkers 1: markers.topics.partitions markers.topics.partitions
TxnOffsetCommit 0: topics.partitions topics.partitions
CreateACLs 1: results results
DeleteACLs 1: results results
DescribeConfigs 1: resources resources
AlterConfigs 0: resources resources
AlterReplicaLogDirs 1: topics.partitions topics.partitions
DescribeLogDirs 1: none none
DescribeLogDirs 3: . .
CreatePartitions 0: topics topics
DeleteGroups 0: groups groups
ElectLeaders 0: topics.partitions topics.partitions
ElectLeaders 1: . topics.partitions
IncrementalAlterConfigs 0: resources resources
AlterPartitionAssignments 0: . topics.partitions
OffsetDelete 0: . topics.partitions
AlterClientQuotas 0: entries entries
DescribeUserSCRAMCredentials 0: . results
AlterUserSCRAMCredentials 0: results,results results,results
DescribeQuorum 0: . topics.partitions
UpdateFeatures 0: . results
UpdateFeatures 2: . .
DescribeProducers 0: topics.partitions topics.partitions
DescribeTransactions 0: transactionStates transactionStates
DescribeTopicPartitions 0: topics topics
ConsumerGroupDescribe 0: groups groups
ShareGroupDescribe 1: groups groups
DescribeShareGroupOffsets 0: groups groups.topics.partitions
AlterShareGroupOffsets 0: . topics.partitions
DeleteShareGroupOffsets 0: . topics
ShareFetch 1: . topics.partitions
ShareAcknowledge 1: . topics.partitions
InitializeShareGroupState 0: topics.partitions topics.partitions
ReadShareGroupState 0: topics.partitions topics.partitions
WriteShareGroupState 0: topics.partitions topics.partitions
DeleteShareGroupState 0: topics.partitions topics.partitions
ReadShareGroupStateSummary 0: topics.partitions topics.partitions
StreamsGroupDescribe 0: groups groups
`

// sent encodes and decodes a message, as its receiver gets it.
func sent[M Message](t *testing.T, m M) M {
	t.Helper()
	got := reflect.New(reflect.TypeOf(m).Elem()).Interface().(M)
	got.SetVersion(m.GetVersion())
	if err := got.ReadFrom(m.AppendTo(nil)); err != nil {
		t.Fatalf("%T version %d: %v", m, m.GetVersion(), err)
	}
	return got
}

// codesIn lists the locations of the errors in a response.
func codesIn(v reflect.Value, at string) (found []string) {
	for _, f := range fieldsOf(v.Type()) {
		of := v.Field(f.index)
		if f.role == errorCode && of.Int() == 99 {
			found = append(found, cmp.Or(strings.TrimSuffix(at, "."), "."))
		}
		if f.rows {
			each(of, func(row reflect.Value) { found = append(found, codesIn(row, at+f.json+".")...) })
		}
	}
	return found
}

func TestRejection_sets_the_error_at_the_right_level_in_every_version(t *testing.T) {
	var got strings.Builder
	got.WriteByte('\n')
	for _, api := range handlers.APIs() {
		last := " . ."
		for version := api.Min; version <= api.Max; version++ {
			req := kmsg.RequestForKey(int16(api.Key))
			fill(reflect.ValueOf(req).Elem(), true)
			req.SetVersion(version)
			line := ""
			for _, whole := range []bool{true, false} {
				resp := Rejection{Code: 99, Whole: whole, Match: func(Row) bool { return true }}.Response(sent(t, req))
				if resp == nil {
					line += " none"
					continue
				}
				line += " " + strings.Join(codesIn(reflect.ValueOf(sent(t, resp)).Elem(), ""), ",")
			}
			if line != last {
				fmt.Fprintf(&got, "%s %d:%s\n", api.Key.Name(), version, line)
				last = line
			}
		}
	}
	if got.String() != places {
		t.Errorf("got%s", got.String())
	}
}

// double gives each list of a request a second element, with other names and numbers.
func double(v reflect.Value) {
	for _, f := range fieldsOf(v.Type()) {
		of := v.Field(f.index)
		if of.Kind() != reflect.Slice || of.Type() == bytesType || of.Len() != 1 {
			continue
		}
		second := reflect.New(of.Type().Elem()).Elem()
		if f.rows {
			double(of.Index(0))
			fill(second, true)
			double(second)
			eachLeaf(second, "", func(name string, leaf reflect.Value) {
				if !strings.Contains(name, ".") && leaf.Kind() != reflect.Slice {
					change(leaf)
				}
			})
		} else {
			second.Set(of.Index(0))
			change(second)
		}
		of.Set(reflect.Append(of, second))
	}
}

func TestRejection_removes_single_partitions_from_every_request(t *testing.T) {
	tested := 0
	for _, api := range handlers.APIs() {
		if api.Key == kmsg.Fetch || api.Key == kmsg.ShareFetch {
			continue // they also list forgotten partitions
		}
		for version := api.Min; version <= api.Max; version++ {
			req := kmsg.RequestForKey(int16(api.Key))
			fill(reflect.ValueOf(req).Elem(), true)
			double(reflect.ValueOf(req).Elem())
			req.SetVersion(version)
			req = sent(t, req)
			f := Rejection{Code: 99, Match: func(r Row) bool { return r.Partition == 5 }}
			refused, rest := f.Take(req)
			if refused == nil || !rest {
				continue // its response has no partitions
			}
			tested++
			name := fmt.Sprintf("%s %d", api.Key.Name(), version)
			if left := Rows(req); slices.ContainsFunc(left, f.Match) {
				t.Errorf("%s: the request still has %+v", name, left)
			}
			answer := Rejection{Match: func(Row) bool { return true }}.Response(req) // a successful response
			Merge(answer, refused)
			answer = sent(t, answer)
			for _, r := range Rows(answer) {
				if r.ErrorCode == nil || r.Partition < 0 {
					continue
				}
				if failed := *r.ErrorCode == 99; failed != f.Match(r) {
					t.Errorf("%s: partition %d has error %d", name, r.Partition, *r.ErrorCode)
				}
			}
			if len(codesIn(reflect.ValueOf(answer).Elem(), "")) == 0 {
				t.Errorf("%s: nothing failed", name)
			}
		}
	}
	if tested < 60 {
		t.Errorf("only %d versions have partitions", tested)
	}
}
