package inspect

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestDump_shows_a_data_directory_as_text_and_as_JSON(t *testing.T) {
	fsys := dataDir(t)
	// The directory's id is random, so write a fixed one.
	spit(t, fsys, "/data/meta.properties", []byte("cluster.id=Iw2J32raRq2ikuLUUQ_oag\nnode.id=1\nversion=1\n"))
	golden(t, "dump.txt", dump(t, fsys, "/data", DumpOptions{Records: true, Indexes: true}))
	text := dump(t, fsys, "/data", DumpOptions{Records: true, Indexes: true, JSON: true})
	golden(t, "dump.jsonl", text)
	for line := range strings.Lines(text) {
		if !json.Valid([]byte(line)) {
			t.Errorf("not JSON: %s", line)
		}
	}
}

func TestDump_marks_a_corrupt_batch_and_continues(t *testing.T) {
	fsys := dataDir(t)
	file := logs(t, fsys)[0]
	whole := slurp(t, fsys, file)
	at := positions(t, whole)
	tests := []struct {
		name string
		b    []byte
		bad  []string
		good int // number of batches that are shown as good
	}{
		{"a record's bit", flip(whole, at[1]+80), []string{"wrong checksum", "found_by=\"the following batch\""},
			len(at) - 1},
		{"the length", flip(whole, at[1]+11), []string{"found_by=searching"}, len(at) - 1},
		{"a huge length", flip(whole, at[1]+8), []string{"torn batch", "found_by=searching"}, len(at) - 1},
		{"the magic", flip(whole, at[1]+16), []string{"magic", "found_by=searching"}, len(at) - 1},
		{"bytes between batches", splice(whole, at[2], []byte("this is no batch\x02\x02\x02")), []string{"skipped=19"},
			len(at)},
		{"zeros to the end", append(whole[:at[3]:at[3]], make([]byte, 500)...),
			[]string{"zeroed", "skipped=500", "no valid batch up to the end"}, 3},
		{"cut", whole[:at[3]+20], []string{"torn batch", "skipped=20"}, 3},
		{"only bytes", []byte("hello, world"), []string{"torn batch", "pos=0"}, 0},
		{"nothing", nil, nil, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fsys := dataDir(t)
			spit(t, fsys, file, tt.b)
			text := dump(t, fsys, file, DumpOptions{})
			if n := strings.Count(text, "crc=ok"); n != tt.good {
				t.Errorf("%d good batches, want %d\n%s", n, tt.good, text)
			}
			if n := strings.Count(text, "\nBAD "); n != min(len(tt.bad), 1) {
				t.Errorf("%d marks\n%s", n, text)
			}
			for _, want := range tt.bad {
				if !strings.Contains(text, want) {
					t.Errorf("no %q in\n%s", want, text)
				}
			}
		})
	}
}

func flip(b []byte, at int) []byte {
	b = bytes.Clone(b)
	b[at] ^= 0x40
	return b
}

func splice(b []byte, at int, between []byte) []byte {
	return append(append(bytes.Clone(b[:at]), between...), b[at:]...)
}

func TestDump_filters(t *testing.T) {
	fsys := dataDir(t)
	key := "key-2"
	count := func(o DumpOptions, what string) int { return strings.Count(dump(t, fsys, "/data/orders-0", o), what) }
	if n := count(DumpOptions{Records: true, FromOffset: 10, ToOffset: 12}, "record "); n != 3 {
		t.Errorf("%d records from 10 to 12", n)
	}
	if n := count(DumpOptions{Records: true, Limit: 5}, "record "); n != 5 {
		t.Errorf("%d records with a limit of 5", n)
	}
	if n := count(DumpOptions{Limit: 4}, "crc=ok"); n > 4 {
		t.Errorf("%d batches with a limit of 4", n)
	}
	if n := count(DumpOptions{Key: &key}, "key=\"key-2\""); n != 7+12 {
		t.Errorf("%d records with the key", n)
	}
	if n := count(DumpOptions{Key: &key}, "\nbatch "); n != 0 {
		t.Errorf("%d batches beside records with a key", n)
	}
	if text := dump(t, fsys, "/data/orders-0",
		DumpOptions{Records: true, Limit: 1, MaxValueBytes: 5}); !strings.Contains(text, `value="value" value_bytes=`) {
		t.Errorf("the value isn't cut: %s", text)
	}
}

func TestDump_shows_binary_data_in_base64(t *testing.T) {
	tests := []struct {
		b    string
		most int
		want string
	}{
		{"plain", 10, `v="plain"`}, {"", 10, `v=""`}, {"\xff\x00", 10, `v_base64=/wA=`}, {"grüße", 3, `v="gr" v_bytes=7`},
		{"€", 2, `v_base64=4oI= v_bytes=3`},
		{"a\nb", 10, `v="a\nb"`}, {"abc", 0, `v="" v_bytes=3`},
	}
	for _, tt := range tests {
		var out bytes.Buffer
		p := printer{w: &out}
		testkit.Check(t, p.print(newItem("x").addBytes("v", []byte(tt.b), tt.most)))
		if got := strings.TrimSpace(strings.TrimPrefix(out.String(), "x")); got != tt.want {
			t.Errorf("%q up to %d: %s, want %s", tt.b, tt.most, got, tt.want)
		}
	}
}

func TestDump_decodes_the_records_of_internal_topics(t *testing.T) {
	group := kmsg.NewGroupMetadataKey()
	group.Version, group.Group = 2, "billing"
	value := kmsg.NewGroupMetadataValue()
	value.Version, value.ProtocolType, value.Generation = 3, "consumer", 7
	m := kmsg.NewGroupMetadataValueMember()
	m.MemberID, m.ClientID = "member-1", "client"
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Topics = []string{"orders"}
	m.Subscription = subscription.AppendTo(nil)
	assignment := kmsg.NewConsumerMemberAssignment()
	assignment.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: "orders", Partitions: []int32{0, 2}}}
	m.Assignment = assignment.AppendTo(nil)
	value.Members = append(value.Members, m)
	commit := kmsg.NewOffsetCommitKey()
	commit.Version, commit.Group, commit.Topic, commit.Partition = 1, "billing", "orders", 3
	offset := kmsg.NewOffsetCommitValue()
	offset.Version, offset.Offset, offset.LeaderEpoch, offset.Metadata = 3, 42, 5, "m"
	txn := kmsg.NewTxnMetadataKey()
	txn.TransactionalID = "transfers"
	state := kmsg.NewTxnMetadataValue()
	state.ProducerID, state.State = 9, kmsg.TransactionStateOngoing
	state.Topics = []kmsg.TxnMetadataValueTopic{{Topic: "orders", Partitions: []int32{1}}}
	nextGen := append(kbin.AppendInt16(nil, 5), kbin.AppendString(kbin.AppendString(nil, "modern"), "m1")...)
	member := kbin.AppendInt16(nil, 0)
	member = kbin.AppendCompactNullableString(kbin.AppendCompactNullableString(member, nil), nil)
	member = kbin.AppendCompactString(kbin.AppendCompactString(member, "client"), "/10.0.0.1")
	member = kbin.AppendCompactString(kbin.AppendCompactArrayLen(member, 1), "orders")
	member = kbin.AppendInt32(kbin.AppendCompactNullableString(member, nil), 45000)
	member = append(kbin.AppendCompactNullableString(member, nil), 0)
	metadata := append([]byte{0},
		metadata.EncodeRecords(nil, []metadata.Record{metadata.TopicRecord{Name: "orders", ID: metadata.TopicID{1}},
			metadata.ProducerIDsRecord{Next: 1000}})...)
	tests := []struct {
		name, topic string
		key, value  []byte
		want        string
	}{
		{"a group", offsetsTopic, group.AppendTo(nil), value.AppendTo(nil),
			`"members":[{"member":"member-1","instance":null,"client":"client","host":"","rebalance_timeout_ms":-1,"session_timeout_ms":0,"topics":["orders"],"assigned":{"orders":[0,2]}}]`},
		{"a group's tombstone", offsetsTopic, group.AppendTo(nil), nil,
			`{"type":"group-metadata","group":"billing","tombstone":true}`},
		{"a commit", offsetsTopic, commit.AppendTo(nil), offset.AppendTo(nil),
			`{"type":"offset-commit","group":"billing","topic":"orders","partition":3,"version":3,"offset":42,"leader_epoch":5,"metadata":"m","commit_timestamp":0}`},
		{"a commit's tombstone", offsetsTopic, commit.AppendTo(nil), nil, `"partition":3,"tombstone":true}`},
		{"a commit that is cut", offsetsTopic, commit.AppendTo(nil), []byte{0, 3, 0}, `"undecodable":`},
		{"a commit of a version to come", offsetsTopic, commit.AppendTo(nil), []byte{0, 99},
			`"undecodable":"malformed record: unsupported value version 99 (the latest is 4)"`},
		{"a member of a next-generation group", offsetsTopic, nextGen, member,
			`{"type":"consumer-group-member-metadata","group":"modern","member":"m1","version":0,"instance":null,"rack":null,"client":"client","host":"/10.0.0.1","topics":["orders"],"topic_regex":null,"rebalance_timeout_ms":45000,"assignor":null}`},
		{"an unknown kind", offsetsTopic, []byte{0, 99}, nil, `"undecodable":"unknown record type"`},
		{"no key", offsetsTopic, nil, nil, `"undecodable":"the key has only 0 bytes, too few for a record type"`},
		{"a transaction", txnTopic, txn.AppendTo(nil), state.AppendTo(nil),
			`"transactional_id":"transfers","version":0,"producer_id":9,"producer_epoch":0,"timeout_ms":0,"state":"Ongoing"`},
		{"metadata", quorum.MetadataTopic, nil, metadata,
			`{"type":"metadata","records":[{"record":"topic","topic":"orders","topic_id":"AQAAAAAAAAAAAAAAAAAAAA"},{"record":"producer-ids","next":1000}]}`},
		{"metadata of a kind to come", quorum.MetadataTopic, nil, []byte{0, 1, 99, 0}, `"undecodable":`},
		{"anything else", "orders", []byte("k"), []byte("v"), "null"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := []byte("null")
			if d := decodeInternal(tt.topic, tt.key, tt.value); d != nil {
				var err error
				if got, err = json.Marshal(d.object()); err != nil {
					t.Fatal(err)
				}
			}
			if !strings.Contains(string(got), tt.want) {
				t.Errorf("%s\nwant %s", got, tt.want)
			}
		})
	}
	billing := "bill"
	d := decodeInternal(offsetsTopic, commit.AppendTo(nil), nil)
	if !d.matches(billing) || d.matches("other") {
		t.Error("the key filter doesn't look at the group's name")
	}
}

func TestDump_decodes_control_records(t *testing.T) {
	change := kmsg.NewLeaderChangeMessage()
	change.LeaderID, change.Voters = 3, []kmsg.LeaderChangeMessageVoter{{VoterID: 1}, {VoterID: 3}}
	tests := []struct {
		key, value []byte
		want       string
	}{
		{[]byte{0, 0, 0, 0}, []byte{0, 0, 0, 0, 0, 5}, `{"type":"abort","coordinator_epoch":5}`},
		{[]byte{0, 0, 0, 1}, []byte{0, 0, 0, 0, 0, 5}, `{"type":"commit","coordinator_epoch":5}`},
		{[]byte{0, 0, 0, 2}, change.AppendTo(nil),
			`{"type":"leader-change","version":0,"leader":3,"voters":[1,3],"granting_voters":[]}`},
		{[]byte{0, 0, 0, 1}, []byte{0, 0}, `"undecodable"`},
		{[]byte{0}, nil, `"undecodable"`},
		{[]byte{0, 0, 0, 99}, nil, `{"type":"control type 99"}`},
	}
	for _, tt := range tests {
		got, err := json.Marshal(decodeControl(tt.key, tt.value).object())
		if err != nil || !strings.Contains(string(got), tt.want) {
			t.Errorf("%v %v: %s %v, want %s", tt.key, tt.value, got, err, tt.want)
		}
	}
}

func TestDump_limits_decompression(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fsys.MkdirAll("/data/t-0"))
	const file = "/data/t-0/00000000000000000000.log"
	bomb := batch.NewBuilder().SetCodec(batch.Zstd, batch.DefaultLevel).Append(now, nil, make([]byte, 8<<20)).Build()
	spit(t, fsys, file, bomb)
	text := dump(t, fsys, file, DumpOptions{Records: true, Limits: Limits{MaxDecompressedBytes: 1 << 20}})
	if !strings.Contains(text, "crc=ok") || !strings.Contains(text, "decompress to more than 1048576 bytes") {
		t.Errorf("the dump: want a valid CRC and the decompression limit, got:\n%s", text)
	}
	if text := dump(t, fsys, file,
		DumpOptions{Records: true, Limits: Limits{MaxBatchBytes: 100}}); !strings.Contains(text,
		"exceeds the read limit of 100 B") {
		t.Errorf("the dump: want the read limit of 100 B, got:\n%s", text)
	}
}

func TestDump_rejects_unknown_file_types(t *testing.T) {
	fsys := dataDir(t)
	spit(t, fsys, "/data/notes.txt", []byte("x"))
	err := Dump(context.Background(), fsys, "/data/notes.txt", &bytes.Buffer{},
		DumpOptions{ToOffset: -1})
	expect.ErrorContains(t, "dumping notes.txt", err, "unknown file type")
	if err := Dump(context.Background(), fsys, "/data/missing", &bytes.Buffer{}, DumpOptions{}); err == nil {
		t.Error("a file that isn't there")
	}
}
