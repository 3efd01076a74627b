package assign

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

var assignors = map[string]Assignor{"uniform": uniform, "range": Range, "simple": Simple}

// world generates an evolving group: members join, leave and change their subscriptions, topics gain partitions, and
// each assignment builds on the previous one.
type world struct {
	*rand.Rand
	assignor string
	group    Group
	topics   [][16]byte // all topics, sorted
	next     int
}

func newWorld(seed uint64, assignor string) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 848)), assignor: assignor}
	w.group.NumPartitions = map[[16]byte]int32{}
	for range 1 + w.IntN(5)*w.IntN(5) {
		var id [16]byte
		binary.BigEndian.PutUint64(id[:], w.Uint64())
		binary.BigEndian.PutUint64(id[8:], w.Uint64())
		w.topics = append(w.topics, id)
		w.group.NumPartitions[id] = int32(w.IntN(8) * w.IntN(8))
	}
	slices.SortFunc(w.topics, CompareIDs)
	for range 1 + w.IntN(6)*w.IntN(6) {
		w.join()
	}
	w.subscribe(w.IntN(2) == 0)
	return w
}

func (w *world) join() {
	w.next++
	m := Member{ID: fmt.Sprintf("member-%d-%x", w.next, w.Uint32())}
	if w.IntN(3) == 0 {
		instance := "instance-" + strconv.Itoa(w.IntN(1_000_000))
		m.InstanceID = &instance
	}
	w.group.Members = append(w.group.Members, m)
	slices.SortFunc(w.group.Members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
}

// subscribe gives all members the same subscription, or each member its own.
func (w *world) subscribe(mixed bool) {
	some := func() (out [][16]byte) {
		for _, id := range w.topics {
			if w.IntN(4) > 0 {
				out = append(out, id)
			}
		}
		return out
	}
	all := some()
	for i := range w.group.Members {
		if w.group.Members[i].Topics = all; mixed {
			w.group.Members[i].Topics = some()
		}
	}
}

// step changes something, assigns, and returns the group as the assignor saw it, and its result.
func (w *world) step() (Group, map[string]Partitions) {
	switch w.IntN(6) {
	case 0:
		w.subscribe(w.IntN(2) == 0)
	case 1:
		w.group.NumPartitions[w.topics[w.IntN(len(w.topics))]] += int32(w.IntN(20))
	case 2:
		for i := w.IntN(4); i > 0 && len(w.group.Members) > 1; i-- {
			w.group.Members = slices.Delete(w.group.Members, 0, 1)
		}
	default:
		for range w.IntN(5) {
			w.join()
		}
		w.subscribe(w.group.isHeterogeneous())
	}
	g := w.group
	g.Members, g.NumPartitions = slices.Clone(g.Members), maps.Clone(g.NumPartitions)
	g.Heterogeneous = w.IntN(8) == 0
	if w.assignor == "simple" && w.IntN(4) == 0 {
		w.limit(&g)
	}
	result := assignors[w.assignor](g)
	for i := range w.group.Members {
		w.group.Members[i].Assigned = result[w.group.Members[i].ID]
	}
	return g, result
}

// limit omits partitions that aren't assigned yet.
func (w *world) limit(g *Group) {
	g.Ready = Partitions{}
	for id, n := range g.NumPartitions {
		for p := range n {
			has := func(m Member) bool { return slices.Contains(m.Assigned[id], p) }
			if w.IntN(8) > 0 || slices.ContainsFunc(g.Members, has) {
				g.Ready[id] = append(g.Ready[id], p)
			}
		}
	}
}

// A group is written as a line of words: the assignor, the kind of subscriptions, the topics with their numbers of
// partitions, the partitions that are ready or "-", and the members, whose fields are separated by semicolons: ID,
// instance ID or "-", topics, previous assignment. A result has the ID and the partitions of each member that has any.

func formatGroup(assignor string, g Group) string {
	kind, ready := "same", "-"
	if g.isHeterogeneous() {
		kind = "mixed"
	}
	if g.Ready != nil {
		ready = formatPartitions(g.Ready)
	}
	var topics []string
	for id, n := range g.NumPartitions {
		topics = append(topics, fmt.Sprintf("%x=%d", id, n))
	}
	slices.Sort(topics)
	words := []string{assignor, kind, strings.Join(topics, ","), ready}
	for _, m := range g.Members {
		instance := "-"
		if m.InstanceID != nil {
			instance = *m.InstanceID
		}
		var reads []string
		for _, id := range m.Topics {
			reads = append(reads, hex.EncodeToString(id[:]))
		}
		words = append(words, m.ID+";"+instance+";"+strings.Join(reads, ",")+";"+formatPartitions(m.Assigned))
	}
	return strings.Join(words, " ")
}

func parseGroup(line string) (assignor string, g Group) {
	words := strings.Split(line, " ")
	g.Heterogeneous, g.NumPartitions = words[1] == "mixed", map[[16]byte]int32{}
	for id, n := range parsePartitions(words[2]) {
		g.NumPartitions[id] = n[0]
	}
	if words[3] != "-" {
		g.Ready = parsePartitions(words[3])
	}
	for _, word := range words[4:] {
		fields := strings.Split(word, ";")
		m := Member{ID: fields[0], Assigned: parsePartitions(fields[3])}
		if fields[1] != "-" {
			m.InstanceID = &fields[1]
		}
		for id := range strings.SplitSeq(fields[2], ",") {
			if id != "" {
				m.Topics = append(m.Topics, parseID(id))
			}
		}
		g.Members = append(g.Members, m)
	}
	return words[0], g
}

func parseID(s string) (id [16]byte) {
	if _, err := hex.Decode(id[:], []byte(s)); err != nil {
		panic(err)
	}
	return id
}

func parsePartitions(s string) Partitions {
	out := Partitions{}
	for word := range strings.SplitSeq(s, ",") {
		if id, numbers, ok := strings.Cut(word, "="); ok {
			for n := range strings.SplitSeq(numbers, ".") {
				p, err := strconv.Atoi(n)
				if err != nil {
					panic(err)
				}
				out[parseID(id)] = append(out[parseID(id)], int32(p))
			}
		}
	}
	return out
}

func formatPartitions(p Partitions) string {
	var out []string
	for id, numbers := range p {
		if len(numbers) == 0 {
			continue
		}
		words := make([]string, len(numbers))
		for i, n := range numbers {
			words[i] = strconv.Itoa(int(n))
		}
		out = append(out, fmt.Sprintf("%x=%s", id, strings.Join(words, ".")))
	}
	slices.Sort(out)
	return strings.Join(out, ",")
}

func formatResult(result map[string]Partitions) string {
	var words []string
	for _, id := range slices.Sorted(maps.Keys(result)) {
		if p := formatPartitions(result[id]); p != "" {
			words = append(words, id+";"+p)
		}
	}
	return strings.Join(words, " ")
}
