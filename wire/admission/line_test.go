package admission

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
)

const mib = 1 << 20

// newLine returns a line that admits reads up to 24 MiB, and has a reserve of 4 MiB.
func newLine() *Line[string] { return &Line[string]{Limit: 32 * mib} }

func place(name string) *Place[string] { return &Place[string]{Owner: name} }

func records(bytes int64) []vfs.Chunk { return []vfs.Chunk{{N: bytes}} }

func partOf(block *vfs.SharedBuffer, bytes int64) []vfs.Chunk {
	return []vfs.Chunk{{N: bytes, Buffer: block}}
}

// serve admits a read and sends its response.
func serve(t *testing.T, l *Line[string], p *Place[string], chunks []vfs.Chunk) Hold {
	t.Helper()
	hold, ok := l.Take(p, chunks)
	expect.RequireEqual(t, "the read of "+p.Owner+" is admitted", ok, true)
	l.Leave(p)
	return hold
}

// fill serves reads of 1 MiB until no further one would be admitted.
func fill(t *testing.T, l *Line[string]) (holds []Hold) {
	t.Helper()
	for !l.Short() {
		holds = append(holds, serve(t, l, place("holder"), records(mib)))
	}
	return holds
}

func wantRefused(t *testing.T, l *Line[string], places ...*Place[string]) {
	t.Helper()
	for _, p := range places {
		expect.Equal(t, "the read of "+p.Owner+" is admitted", l.Admit(p, mib), false)
	}
}

func TestLine_serves_the_waiting_places_in_order_of_arrival(t *testing.T) {
	l := newLine()
	holds := fill(t, l)
	expect.Equal(t, "memory in use when reads start to wait", l.Used(), 24*mib)
	a, b, c := place("a"), place("b"), place("c")
	wantRefused(t, l, a, b, c, b, a)

	l.Release(holds[0])
	wantRefused(t, l, place("late"))
	expect.Equal(t, "turns after the first release", l.NextTurns(0), []string{"a"})
	serve(t, l, a, records(mib))
	wantRefused(t, l, a)

	for _, h := range holds[1:5] {
		l.Release(h)
	}
	expect.Equal(t, "turns after four more releases", l.NextTurns(0), []string{"b", "c", "late", "a"})
}

func TestLine_a_place_that_misses_its_turn_is_served_when_it_returns(t *testing.T) {
	l := newLine()
	holds := fill(t, l)
	absent, b, c := place("absent"), place("b"), place("c")
	wantRefused(t, l, absent, b, c)
	l.Release(holds[0])

	expect.Equal(t, "first turns", l.NextTurns(0), []string{"absent"})
	expect.Equal(t, "turns while the memory is kept", l.NextTurns(TurnTimeout-1), nil)
	expect.Equal(t, "turns after the timeout", l.NextTurns(TurnTimeout), []string{"b"})
	serve(t, l, b, records(mib))

	serve(t, l, absent, records(mib))
	expect.Equal(t, "places that still wait", l.Waiting(), 1)
}

func TestLine_a_read_that_waits_for_a_download_holds_nothing_and_keeps_its_place(t *testing.T) {
	l := newLine()
	var downloading []*Place[string]
	for i := range 5 {
		p := place(fmt.Sprint("download ", i))
		expect.Equal(t, "a read is admitted to an empty line", l.Admit(p, mib), true)
		downloading = append(downloading, p)
	}
	holds := fill(t, l)
	expect.Equal(t, "responses that fit beside five downloads", len(holds), 24)
	wantRefused(t, l, place("later"))

	for _, p := range downloading[:4] {
		serve(t, l, p, records(mib))
	}
	wantRefused(t, l, downloading[4]) // the reserve is used up
	for _, h := range holds[:5] {
		l.Release(h)
	}
	expect.Equal(t, "next turns", l.NextTurns(0), []string{"download 4"})
}

func TestLine_a_batch_larger_than_the_limit_is_delivered_alone(t *testing.T) {
	l := newLine()
	earlier := serve(t, l, place("earlier"), records(mib))
	large, small := place("large"), place("small")
	expect.Equal(t, "a read of unknown size is admitted", l.Admit(large, mib), true)
	_, ok := l.Take(large, records(50*mib))
	expect.Equal(t, "the large batch is admitted beside another response", ok, false)
	wantRefused(t, l, small, large)

	l.Release(earlier)
	expect.Equal(t, "turns once nothing is held", l.NextTurns(0), []string{"large"})
	hold := serve(t, l, large, records(50*mib))
	expect.Equal(t, "turns while the large batch is unsent", l.NextTurns(time.Hour), nil)
	l.Release(hold)
	expect.Equal(t, "turns after the large batch", l.NextTurns(time.Hour), []string{"small"})
}

func TestLine_a_place_that_leaves_passes_its_turn_on(t *testing.T) {
	l := newLine()
	holds := fill(t, l)
	a, b, c := place("a"), place("b"), place("c")
	wantRefused(t, l, a, b, c)
	l.Release(holds[0])
	expect.Equal(t, "first turns", l.NextTurns(0), []string{"a"})
	l.Leave(a)
	l.Leave(b)
	expect.Equal(t, "turns after two connections have closed", l.NextTurns(0), []string{"c"})
}

func TestLine_reads_and_other_responses_leave_each_other_memory(t *testing.T) {
	l := newLine()
	expect.Equal(t, "limit of other responses without reads", l.OtherLimit(), 32*mib)
	l.Other = 32 * mib
	only := serve(t, l, place("only"), records(40*mib))
	expect.Equal(t, "limit of other responses beside a read that exceeds the limit", l.OtherLimit(), 4*mib)
	l.Release(only)

	serve(t, l, place("only"), records(mib))
	wantRefused(t, l, place("second"))
	l.Other = 0
	expect.Equal(t, "turns once the other responses are sent", l.NextTurns(0), []string{"second"})
}

func TestAllowance_shrinks_as_the_memory_fills(t *testing.T) {
	l := newLine()
	expect.Equal(t, "allowance of the first response", l.Allowance(), 3*mib)
	fill(t, l)
	expect.Equal(t, "allowance of the last response", l.Allowance(), MinAllowance)
}

func TestTake_small_responses_hold_their_own_bytes_beyond_a_few_blocks(t *testing.T) {
	l := newLine()
	first := &vfs.SharedBuffer{Size: 4 * mib}
	holds := []Hold{serve(t, l, place("first"), partOf(first, mib))}
	for range 9 {
		holds = append(holds, serve(t, l, place("next"), partOf(&vfs.SharedBuffer{Size: 4 * mib}, mib)))
	}
	for i, h := range holds {
		expect.Equal(t, fmt.Sprintf("response %d is copied", i), h.OwnBytes, i >= 2)
	}
	expect.Equal(t, "memory of two blocks and eight copies", l.Used(), 16*mib)

	holds = append(holds, serve(t, l, place("sharer"), partOf(first, mib)))
	expect.Equal(t, "memory after another read of a block that is held", l.Used(), 16*mib)
	whole := serve(t, l, place("whole"), partOf(&vfs.SharedBuffer{Size: 4 * mib}, 4*mib))
	expect.Equal(t, "a whole block is copied", whole.OwnBytes, false)

	for _, h := range append(holds, whole) {
		l.Release(h)
	}
	expect.Equal(t, "memory after all releases", l.Used(), 0)
}

// Clients come and go at random, and some of their batches are large.
func TestLine_stays_within_its_limit_and_serves_every_client(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := newLine()
		type client struct {
			place  *Place[string]
			bytes  int64
			hold   *Hold
			served int
		}
		clients := make([]client, 60)
		for i := range clients {
			clients[i] = client{place: place(fmt.Sprint(i)), bytes: 1 + random.Int64N(2*mib)}
		}
		clients[0].bytes = 40 * mib

		for step := range 20_000 {
			c := &clients[random.IntN(len(clients))]
			if c.hold != nil {
				l.Release(*c.hold)
				c.hold = nil
			} else if l.Admit(c.place, mib) && random.IntN(3) > 0 { // otherwise it waits for a download
				if hold, ok := l.Take(c.place, records(c.bytes)); ok {
					c.hold = &hold
					c.served++
					l.Leave(c.place)
				}
			}
			l.NextTurns(time.Duration(step) * 10 * time.Millisecond)

			onlyLargeBatch := l.Used() == clients[0].bytes
			if l.Used() > 28*mib && !onlyLargeBatch {
				t.Fatalf("seed %d, step %d: got %d bytes in use, want at most 28 MiB", seed, step, l.Used())
			}
		}
		for i, c := range clients {
			if c.served < 10 {
				t.Errorf("seed %d: client %d got %d responses, want at least 10", seed, i, c.served)
			}
		}
	}
}
