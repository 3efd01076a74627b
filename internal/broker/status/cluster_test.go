package status

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// testImage returns an image with three brokers and a topic of three partitions with three replicas each. edit may
// change the records before they are applied.
func testImage(t *testing.T,
	edit func(brokers []metadata.BrokerInfo, partitions []metadata.PartitionInfo)) *metadata.Image {
	t.Helper()
	rack := "r1"
	var brokers []metadata.BrokerInfo
	var partitions []metadata.PartitionInfo
	for id := range int32(3) {
		brokers = append(brokers,
			metadata.BrokerInfo{ID: id + 1, Rack: &rack,
				Endpoints: []metadata.Endpoint{{Listener: "A", Host: "h", Port: 1000 + id}}, Internal: fmt.Sprintf("i:%d", id)})
		replicas := []int32{id + 1, (id+1)%3 + 1, (id+2)%3 + 1}
		partitions = append(partitions, metadata.PartitionInfo{Replicas: replicas, ISR: slices.Clone(replicas),
			Leader: id + 1})
	}
	if edit != nil {
		edit(brokers, partitions)
	}
	id := metadata.TopicID{1}
	two := "2"
	records := []metadata.Record{metadata.ClusterRecord{ClusterID: "c"}, metadata.TopicRecord{Name: "t", ID: id},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"},
			Key: "min.insync.replicas", Value: &two}}
	for _, b := range brokers {
		records = append(records, metadata.BrokerRecord{BrokerInfo: b})
	}
	for i, p := range partitions {
		records = append(records, metadata.PartitionRecord{TopicID: id, Partition: int32(i), PartitionInfo: p})
	}
	img, _, err := (&metadata.Image{}).Apply(41, records)
	testkit.Check(t, err)
	return img
}

func statusOf(t *testing.T, img *metadata.Image, q quorum.Quorum) statusBuilder {
	t.Helper()
	return statusBuilder{img: img, quorum: q, static: &config.Static{}, self: 1, maxListed: 10,
		versions: map[int32]string{2: "1.0"}}
}

// goodQuorum returns a healthy quorum that broker 1 leads.
func goodQuorum() quorum.Quorum {
	return quorum.Quorum{
		LeaderID: 1, LeaderEpoch: 5, HighWatermark: 41, LogEndOffset: 42, Voters: []int32{3, 1, 2}, Learners: []int32{4},
		Progress: map[int32]quorum.ReplicaProgress{1: {Match: 42, LastContactMillis: 100_000},
			2: {Match: 42, LastContactMillis: 99_900}, 3: {Match: 40, LastContactMillis: 99_000}, 4: {Match: 2}},
	}
}

func TestClusterStatus_reports_problems(t *testing.T) {
	for _, c := range []struct {
		name       string
		edit       func(brokers []metadata.BrokerInfo, partitions []metadata.PartitionInfo)
		quorum     func(q *quorum.Quorum)
		problems   []string
		partitions httpapi.PartitionsStatus
	}{
		{"nothing", nil, nil, []string{}, httpapi.PartitionsStatus{Total: 3}},
		{"a disk is stalled", nil, func(q *quorum.Quorum) { q.StalledDisks = []int32{2} },
			[]string{"a disk of node 2 is stalled"}, httpapi.PartitionsStatus{Total: 3}},
		{"a broker is fenced", func(b []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			b[2].Fenced = true
			for i := range p {
				p[i].ISR = slices.DeleteFunc(p[i].ISR, func(id int32) bool { return id == 3 })
			}
			p[2].Leader = 1
		}, nil, []string{"broker 3 is fenced", "3 partitions are under-replicated"},
			httpapi.PartitionsStatus{Total: 3, UnderReplicated: 3}},
		{"one in sync, and one without a leader", func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			p[0].ISR, p[0].Leader = []int32{2}, -1
		}, nil, []string{"1 partition is under-replicated", "1 partition is under min.insync.replicas",
			"1 partition is offline"},
			httpapi.PartitionsStatus{Total: 3, UnderReplicated: 1, UnderMinISR: 1, Offline: 1}},
		{"a leader that is fenced is none", func(b []metadata.BrokerInfo, _ []metadata.PartitionInfo) { b[1].Fenced = true },
			nil,
			[]string{"broker 2 is fenced", "1 partition is offline"}, httpapi.PartitionsStatus{Total: 3, Offline: 1}},
		{"what a reassignment adds need not be in sync yet", func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			p[0].Replicas, p[0].ISR, p[0].Adding = []int32{1, 2, 3}, []int32{1, 2}, []int32{3}
		}, nil, []string{}, httpapi.PartitionsStatus{Total: 3, Reassigning: 1}},
		{"more are asked for in sync than there are", func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			p[0].Replicas, p[0].ISR = []int32{1}, []int32{1}
		}, nil, []string{}, httpapi.PartitionsStatus{Total: 3}},
		{"draining is no problem", func(b []metadata.BrokerInfo, _ []metadata.PartitionInfo) { b[0].Draining = true }, nil,
			[]string{}, httpapi.PartitionsStatus{Total: 3}},
		{"a disk is full", func(b []metadata.BrokerInfo, _ []metadata.PartitionInfo) { b[0].Full = true }, nil,
			[]string{"the disk of broker 1 is full"}, httpapi.PartitionsStatus{Total: 3}},
		{"nobody leads the quorum, and broker 3 isn't heard of", nil, func(q *quorum.Quorum) { q.LeaderID = -1 },
			[]string{"broker 3 is missing", "3 partitions are under-replicated", "1 partition is offline",
				"there is no controller"}, httpapi.PartitionsStatus{Total: 3, UnderReplicated: 3, Offline: 1}},
		{"a broker has no vote yet", nil, func(q *quorum.Quorum) { q.Voters, q.Learners = []int32{1, 2}, []int32{3} },
			[]string{"the metadata quorum has 2 of 3 voters"}, httpapi.PartitionsStatus{Total: 3}},
		{"a voter is silent", nil,
			func(q *quorum.Quorum) { q.Progress[3] = quorum.ReplicaProgress{LastContactMillis: 88_000} },
			[]string{"node 3 of the quorum has been unresponsive for 12s"}, httpapi.PartitionsStatus{Total: 3}},
	} {
		t.Run(c.name, func(t *testing.T) {
			q := goodQuorum()
			if c.quorum != nil {
				c.quorum(&q)
			}
			s := statusOf(t, testImage(t, c.edit), q).status()
			if !reflect.DeepEqual(s.Problems, c.problems) || s.Healthy != (len(c.problems) == 0) {
				t.Errorf("healthy: %v, problems %q, want %q", s.Healthy, s.Problems, c.problems)
			}
			if s.Partitions != c.partitions {
				t.Errorf("partitions %+v, want %+v", s.Partitions, c.partitions)
			}
			if n := max(s.Partitions.UnderReplicated, s.Partitions.UnderMinISR, s.Partitions.Offline); len(s.Unhealthy) < n {
				t.Errorf("of %d partitions in trouble %d are told", n, len(s.Unhealthy))
			}
		})
	}
}

func TestClusterStatus_shows_nodes_and_quorum(t *testing.T) {
	img := testImage(t, func(b []metadata.BrokerInfo, _ []metadata.PartitionInfo) {
		b[1].Draining, b[2].Fenced = true,
			true
	})
	m := statusOf(t, img, goodQuorum())
	s := m.status()
	want := []httpapi.NodeStatus{
		{ID: 1, Rack: "r1", State: "active", Role: "controller", Endpoints: []string{"A://h:1000"}, Internal: "i:0",
			Leaders: 1, Replicas: 3},
		{ID: 2, Rack: "r1", State: "draining", Role: "voter", Version: "1.0", Endpoints: []string{"A://h:1001"},
			Internal: "i:1", Leaders: 1, Replicas: 3},
		{ID: 3, Rack: "r1", State: "fenced", Role: "voter", Endpoints: []string{"A://h:1002"}, Internal: "i:2",
			Replicas: 3},
	}
	if !reflect.DeepEqual(s.Nodes, want) {
		t.Errorf("nodes\n%+v, want\n%+v", s.Nodes, want)
	}
	n := func(v int64) *int64 { return &v }
	quorum := httpapi.QuorumStatus{
		LeaderEpoch: 5, HighWatermark: 41, LogEndOffset: 42, AppliedOffset: 41,
		Voters: []httpapi.QuorumReplica{{ID: 1, Lag: n(0), SilentMillis: n(0)}, {ID: 2, Lag: n(0), SilentMillis: n(100)},
			{ID: 3, Lag: n(2), SilentMillis: n(1000)}},
		Observers: []httpapi.QuorumReplica{{ID: 4, Lag: n(40)}},
	}
	if !reflect.DeepEqual(s.Quorum, quorum) {
		t.Errorf("quorum %+v, want %+v", s.Quorum, quorum)
	}
	m.quorum.Progress = nil // the controller can't be reached
	for _, r := range m.status().Quorum.Voters {
		if r.Lag != nil || r.SilentMillis != nil {
			t.Errorf("how far %d is isn't known, but told", r.ID)
		}
	}
}

func TestClusterStatus_reports_another_cluster_with_the_same_ID(t *testing.T) {
	m := statusOf(t, testImage(t, nil), goodQuorum())
	m.deletedEarly = map[int32]int64{}
	m.setMembers([]gossip.Member{
		{NodeID: 2, Formed: true, Formation: m.img.FormationDigest()}, {NodeID: 3, Formed: true},
		{NodeID: 7, Formed: true, Formation: 1},
	})
	s := m.status()
	if s.Healthy || len(s.Warnings) > 0 || len(s.Problems) != 1 || !strings.HasPrefix(s.Problems[0], "node 7 belongs") {
		t.Errorf("healthy %v, problems %q, warnings %q", s.Healthy, s.Problems, s.Warnings)
	}
}

func TestClusterStatus_lists_a_bounded_number_of_partitions(t *testing.T) {
	img := testImage(t, func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
		for i := range p {
			p[i].Leader = -1
		}
	})
	m := statusOf(t, img, goodQuorum())
	m.maxListed = 2
	if s := m.status(); len(s.Unhealthy) != 2 || s.UnhealthyOmitted != 1 || s.Partitions.Offline != 3 {
		t.Errorf("%d told, %d left out of %d", len(s.Unhealthy), s.UnhealthyOmitted, s.Partitions.Offline)
	}
}

func TestClusterStats(t *testing.T) {
	img := testImage(t, func(b []metadata.BrokerInfo, p []metadata.PartitionInfo) {
		b[2].Fenced = true
		p[0].ISR, p[2].Leader = []int32{1}, 2
	})
	got := statusOf(t, img, goodQuorum()).stats()
	want := httpapi.ClusterStats{
		Leaders: 1, Replicas: 3, UnderReplicated: 1, UnderMinISR: 1, Fenced: 1, Active: 2, ActiveController: true, Term: 5,
		CommittedOffset: 41, AppliedOffset: 41,
		Voters: 3, Observers: 1, VoterLag: map[int32]int64{1: 0, 2: 0, 3: 2, 4: 40},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestClusterStats_adds_up_how_far_followers_are_behind(t *testing.T) {
	all := map[int32]httpapi.FollowerLag{}
	addLags(all, []replica.FollowerLag{{ID: 2, Records: 5, InSync: true}, {ID: 3, Records: -1}})
	addLags(all, []replica.FollowerLag{{ID: 2, Records: 7}, {ID: 3, Records: 1, InSync: true}})
	want := map[int32]httpapi.FollowerLag{2: {Max: 7, Sum: 12, OutOfSync: 1}, 3: {Max: 1, Sum: 1, OutOfSync: 1}}
	if !reflect.DeepEqual(all, want) {
		t.Errorf("%+v, want %+v", all, want)
	}
}

func TestClusterStatus_knows_how_many_are_to_vote(t *testing.T) {
	m := statusOf(t, testImage(t, nil), goodQuorum())
	nodes := m.status().Nodes
	for fenced, want := range []int{3, 1, 1} {
		if got := m.wantedVoters(nodes); got != want {
			t.Errorf("with %d of 3 brokers fenced, %d should vote, want %d", fenced, got, want)
		}
		nodes[fenced].State = httpapi.NodeFenced
	}
}

func TestClusterStatus_reports_running_nodes_that_are_not_members(t *testing.T) {
	m := statusOf(t, testImage(t, nil), goodQuorum())
	m.versions = map[int32]string{2: "", 4: "", 7: ""} // 4 is an observer that is about to register
	if s := m.status(); !s.Healthy || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "node 7 ") {
		t.Errorf("problems %q, warnings %q", s.Problems, s.Warnings)
	}
	alone, _, err := (&metadata.Image{}).Apply(1, []metadata.Record{metadata.ClusterRecord{ClusterID: "c"},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 1}}})
	testkit.Check(t, err)
	if s := statusOf(t, alone, quorum.Quorum{LeaderID: 1, Voters: []int32{1}}).status(); s.Healthy {
		t.Error("a broker that runs beside another cluster with its ID is healthy")
	}
}

func TestClusterStatus_whether_this_broker_has_caught_up(t *testing.T) {
	type edit = func([]metadata.BrokerInfo, []metadata.PartitionInfo)
	inSync := func(ids ...int32) edit {
		return func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) { p[1].ISR = ids }
	}
	for name, c := range map[string]struct {
		edit   edit
		quorum func(*quorum.Quorum)
		want   string
	}{
		"all is in sync":         {},
		"another broker is late": {edit: inSync(1, 2)},
		"this broker is late":    {edit: inSync(2, 3), want: "out of sync in 1 partition"},
		"a reassignment adds it": {edit: func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			p[1].ISR, p[1].Adding = []int32{2, 3}, []int32{1}
		}},
		"a reassignment removes it": {edit: func(_ []metadata.BrokerInfo, p []metadata.PartitionInfo) {
			p[1].ISR, p[1].Removing = []int32{2, 3}, []int32{1}
		}, want: "out of sync in 1 partition"},
		"it is fenced": {edit: func(b []metadata.BrokerInfo, _ []metadata.PartitionInfo) { b[0].Fenced = true },
			want: "this node is fenced, shutting down or not registered"},
		"no controller": {quorum: func(q *quorum.Quorum) { q.LeaderID = -1 }, want: noController},
		"it does not vote yet": {quorum: func(q *quorum.Quorum) { q.LeaderID, q.Voters = 2, []int32{2, 3} },
			want: "the metadata quorum is missing a voter"},
	} {
		q := goodQuorum()
		if c.quorum != nil {
			c.quorum(&q)
		}
		if got := statusOf(t, testImage(t, c.edit), q).behind(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestClusterStatus_warns_of_a_rack_with_a_majority_of_the_voters(t *testing.T) {
	for racks, want := range map[string]string{"aaa": "", "abc": "", "abb": "b"} {
		m := statusOf(t, testImage(t, func(b []metadata.BrokerInfo, _ []metadata.PartitionInfo) {
			for i := range b {
				b[i].Rack = new(racks[i : i+1])
			}
		}), goodQuorum())
		if s := m.status(); !s.Healthy || len(s.Warnings) != len(want) || m.stats().MajorityRack != want {
			t.Errorf("racks %s: warnings %q, stats %+v", racks, s.Warnings, m.stats())
		}
	}
}
