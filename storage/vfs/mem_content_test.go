package vfs

import (
	"bytes"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Bytes that are written again as they are may be read meanwhile. The race detector verifies this.
func TestMem_the_same_bytes_may_be_written_while_they_are_read(t *testing.T) {
	f, err := NewMem(MemOptions{}).Open("/f", os.O_RDWR|os.O_CREATE)
	testkit.Check(t, err)
	defer f.Close()
	text := []byte("the same bytes")
	write := func() {
		_, err := f.WriteAt(text, 0)
		expect.ErrorIs(t, "write", err, nil)
	}
	write()
	var both sync.WaitGroup
	both.Go(write)
	both.Go(func() {
		b := make([]byte, len(text))
		_, err := f.ReadAt(b, 0)
		expect.ErrorIs(t, "concurrent read", err, nil)
		expect.Equal(t, "bytes of the concurrent read", b, text)
	})
	both.Wait()
}

func TestMem_a_small_file_takes_little_memory_and_Trim_releases_the_rest_of_a_block(t *testing.T) {
	m := NewMem(MemOptions{})
	f := testkit.Must(m.Open("/f", os.O_RDWR|os.O_CREATE))
	defer f.Close()

	testkit.Must(f.WriteAt(make([]byte, 100), 0))
	expect.Equal(t, "memory of 100 bytes", m.Used(), memFileCost+128)
	testkit.Must(f.WriteAt(make([]byte, 70_000), 100))
	expect.Equal(t, "memory of 70,100 bytes", m.Used(), memFileCost+128<<10)
	Trim(m, "/f")
	expect.Equal(t, "memory after Trim", m.Used(), memFileCost+70_100)
}

func TestMem_a_file_keeps_its_bytes_through_writes_truncations_and_Trim(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	for range 200 {
		m := NewMem(MemOptions{})
		f := testkit.Must(m.Open("/f", os.O_RDWR|os.O_CREATE))
		var want []byte
		resize := func(size int) { want = append(want, make([]byte, max(0, size-len(want)))...)[:size] }

		for step := range 20 {
			at := random.IntN(1 << random.IntN(15))
			switch random.IntN(4) {
			case 0:
				testkit.Check(t, f.Truncate(int64(at)))
				resize(at)
			case 1:
				Trim(m, "/f")
			default:
				p := bytes.Repeat([]byte{byte(step + 1)}, 1+random.IntN(1<<random.IntN(14)))
				testkit.Must(f.WriteAt(p, int64(at)))
				resize(max(len(want), at+len(p)))
				copy(want[at:], p)
			}

			read := bytes.Repeat([]byte{0xff}, len(want))
			testkit.Must(f.ReadAt(read, 0))
			var chunked []byte
			for _, c := range testkit.Must(f.Chunks(nil, 0, int64(len(want)))) {
				chunked = append(chunked, c.Bytes...)
			}
			expect.RequireEqual(t, "whether ReadAt returns the file", bytes.Equal(read, want), true)
			expect.RequireEqual(t, "whether Chunks returns the file", bytes.Equal(chunked, want), true)
		}

		testkit.Check(t, f.Close())
		testkit.Check(t, m.Remove("/f"))
		expect.RequireEqual(t, "memory after the removal", m.Used(), 0)
	}
}
