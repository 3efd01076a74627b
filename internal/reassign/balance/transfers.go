package balance

import (
	"cmp"
	"slices"
)

// transferGraph evens out a count between brokers, such as the number of partitions that they lead. An edge means that
// one broker can transfer one unit to another. Along a path, only the counts of the first and the last broker change.
type transferGraph []*vertex

// vertex is a broker in a transferGraph.
type vertex struct {
	broker int32
	count  int
	// total is the broker's vertex in the graph that counts all topics. In that graph, it is the vertex itself.
	total *vertex
	edges []*edge
	// reachedBy is the edge by which the latest search reached the vertex, or nil if it didn't.
	reachedBy *edge
}

// edge lists the carriers between two brokers. Those that have become unusable are dropped when a search meets them.
type edge struct {
	from, to *vertex
	carriers []carrier
}

// carrier is a means of transferring a unit along an edge.
type carrier interface {
	canCarry(e *edge) bool
	// carry makes the transfer and updates the counts. It may be called only if canCarry is true.
	carry(e *edge)
}

// connect adds a carrier to the edge from v to another vertex.
func (v *vertex) connect(to *vertex, c carrier) {
	for _, e := range v.edges {
		if e.to == to {
			e.carriers = append(e.carriers, c)
			return
		}
	}
	v.edges = append(v.edges, &edge{from: v, to: to, carriers: []carrier{c}})
}

// usableCarrier returns the latest carrier that can make the transfer, or nil if there is none.
func (e *edge) usableCarrier() carrier {
	for len(e.carriers) > 0 {
		last := len(e.carriers) - 1
		if e.carriers[last].canCarry(e) {
			return e.carriers[last]
		}
		e.carriers = e.carriers[:last]
	}
	return nil
}

func compareCounts(a, b *vertex) int {
	return cmp.Or(cmp.Compare(a.count, b.count), cmp.Compare(a.total.count, b.total.count),
		cmp.Compare(a.broker, b.broker))
}

// find returns the vertex of a broker, or nil if it has none.
func (g transferGraph) find(broker int32) *vertex {
	for _, v := range g {
		if v.broker == broker {
			return v
		}
	}
	return nil
}

// hasSurplus reports whether the count of v exceeds that of another vertex by at least two.
func (g transferGraph) hasSurplus(v *vertex) bool {
	return slices.ContainsFunc(g, func(other *vertex) bool { return other.count+2 <= v.count })
}

// search returns the wanted vertex that is nearest to start, or nil if there is no path to one. Of equally near
// vertices, it returns the one with the lowest count.
func (g transferGraph) search(start *vertex, wanted func(*vertex) bool) (found *vertex) {
	for _, v := range g {
		v.reachedBy = nil
	}
	for level := []*vertex{start}; len(level) > 0 && found == nil; {
		var next []*vertex
		for _, from := range level {
			for _, e := range from.edges {
				if e.to == start || e.to.reachedBy != nil || e.usableCarrier() == nil {
					continue
				}
				e.to.reachedBy = e
				next = append(next, e.to)
				if wanted(e.to) && (found == nil || compareCounts(e.to, found) < 0) {
					found = e.to
				}
			}
		}
		level = next
	}
	return found
}

// transferTo transfers one unit along the path that the latest search found to end. It reports false if one transfer
// has made the carriers of another unusable. Because it works backwards, the counts are then no less even than before.
func transferTo(end *vertex) bool {
	for e := end.reachedBy; e != nil; e = e.from.reachedBy {
		c := e.usableCarrier()
		if c == nil {
			return false
		}
		c.carry(e)
	}
	return true
}

// evenOut transfers units until no path leads from a vertex to one whose count is lower by two or more. It reports
// whether the counts have become more even.
func (g transferGraph) evenOut() (improved bool) {
	for sources := slices.Clone(g); len(sources) > 0; {
		start := slices.MaxFunc(sources, compareCounts)
		if !g.hasSurplus(start) {
			break
		}
		end := g.search(start, func(v *vertex) bool { return v.count+2 <= start.count })
		if end == nil {
			sources = slices.DeleteFunc(sources, func(v *vertex) bool { return v == start })
		} else if transferTo(end) {
			improved = true
		}
	}
	return improved
}
