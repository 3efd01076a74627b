package s3store

import (
	"bytes"
	"hash/crc32"
	"testing"
	"testing/iotest"

	"github.com/kbroker/kbroker/internal/base/yield"
)

func TestReadBody_gives_way_once_per_piece_however_short_the_reads_are(t *testing.T) {
	for _, size := range []int{100, yield.EveryBytes, 3*yield.EveryBytes + 1} {
		want := bytes.Repeat([]byte("abc"), size)[:size]
		got := make([]byte, size)
		yields := 0
		n, sum, err := readBody(iotest.HalfReader(bytes.NewReader(want)), got, func() { yields++ })
		if err != nil || !bytes.Equal(got[:n], want) || sum != crc32.Checksum(want, crc32.MakeTable(crc32.Castagnoli)) {
			t.Errorf("%d bytes: read %d with checksum %x, %v", size, n, sum, err)
		}
		if yields != size/yield.EveryBytes {
			t.Errorf("%d bytes: %d yields", size, yields)
		}
	}
}
