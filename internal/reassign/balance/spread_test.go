package balance

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func every(string) bool { return true }

func TestSpread_gives_each_partition_its_replicas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var brokers []Broker
		active := 0
		for id := range rapid.IntRange(1, 7).Draw(t, "brokers") {
			b := Broker{ID: int32(id + 1), Rack: rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "rack"),
				Unavailable: rapid.IntRange(0, 4).Draw(t, "away") == 0}
			brokers = append(brokers, b)
			if !b.Unavailable {
				active++
			}
		}
		var all []Partition
		for n := range rapid.IntRange(0, 30).Draw(t, "partitions") {
			has := rapid.SliceOfNDistinct(rapid.SampledFrom(brokers), 1, len(brokers),
				func(b Broker) int32 { return b.ID }).Draw(t, "replicas")
			p := Partition{Topic: "t", Partition: int32(n)}
			for _, b := range has {
				p.Replicas = append(p.Replicas, b.ID)
			}
			all = append(all, p)
		}
		replicas := rapid.IntRange(1, 4).Draw(t, "wanted replicas")
		moves := Spread(brokers, all, every, replicas)
		for _, m := range moves {
			if len(m.To) <= len(m.Replicas) || len(m.To) > replicas {
				t.Fatalf("%v becomes %v, wanted are %d", m.Replicas, m.To, replicas)
			}
			for i, id := range m.To {
				if slices.Contains(m.To[:i], id) || !slices.Contains(m.Replicas, id) && brokers[id-1].Unavailable {
					t.Fatalf("%v becomes %v", m.Replicas, m.To)
				}
			}
			for _, id := range m.Replicas {
				if !slices.Contains(m.To, id) {
					t.Fatalf("%v loses a replica: %v", m.Replicas, m.To)
				}
			}
			all[m.Partition.Partition].Replicas = m.To
		}
		for _, p := range all {
			there := 0
			for _, id := range p.Replicas {
				if !brokers[id-1].Unavailable {
					there++
				}
			}
			if len(p.Replicas) < replicas && there < active {
				t.Fatalf("%v could have more", p.Replicas)
			}
		}
		if again := Spread(brokers, all, every, replicas); len(again) > 0 { // running it again changes nothing
			t.Fatalf("then %v", again)
		}
	})
}

func TestSpread_spreads_racks_replicas_and_leaders(t *testing.T) {
	brokers := []Broker{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}, {ID: 4, Rack: "c"}}
	var all []Partition
	for n := range 12 {
		all = append(all, Partition{Topic: "t", Partition: int32(n), Replicas: []int32{1}})
	}
	leads := map[int32]int{}
	for _, m := range Spread(brokers, all, every, 3) {
		if slices.Contains(m.To, 2) {
			t.Errorf("%v: rack a has it twice", m.To)
		}
		leads[m.To[0]]++
	}
	if leads[1] != 4 || leads[3] != 4 || leads[4] != 4 {
		t.Errorf("leaders %v", leads)
	}
}
