package batch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// samples returns payloads of many sizes. Some are compressible and some aren't.
func samples() [][]byte {
	rng := rand.New(rand.NewPCG(3, 4))
	var out [][]byte
	for _, n := range []int{1, 10, 1000, 32 << 10, 32<<10 + 1, 64 << 10, 200_000, 3 << 20} {
		random := make([]byte, n)
		for i := range random {
			random[i] = byte(rng.Uint32())
		}
		text := bytes.Repeat([]byte("some text that compresses well; "), n/32+1)[:n]
		mixed := append(bytes.Clone(random[:n/2]), text[n/2:]...)
		out = append(out, random, text, mixed)
	}
	return out
}

func TestCodecs_PROD_13_restore_what_they_compressed_at_each_level(t *testing.T) {
	d := kgo.DefaultDecompressor()
	for _, codec := range codecs {
		levels := map[Codec][]int{Gzip: {-1, 1, 9}, LZ4: {1, 9, 17}, Zstd: {-5, 1, 3, 22}}[codec]
		for _, level := range append(levels, DefaultLevel) {
			for _, src := range samples() {
				what := fmt.Sprintf("%d bytes in %v at level %d", len(src), codec, level)
				packed, err := compress([]byte("before"), src, codec, level)
				expect.RequireNoError(t, "compressing "+what, err)
				packed = bytes.TrimPrefix(packed, []byte("before"))
				got, err := Decompress([]byte("also before"), packed, codec, len(src))
				expect.RequireNoError(t, "decompressing "+what, err)
				expect.RequireEqual(t, what+" after a round trip", bytes.TrimPrefix(got, []byte("also before")), src)
				_, err = Decompress(nil, packed, codec, len(src)-1)
				expect.RequireErrorIs(t, "decompressing "+what+" with a limit of one byte less", err, ErrTooLarge)
				if codec == None {
					continue
				}

				other, err := d.Decompress(packed, kgo.CompressionCodecType(codec))
				expect.RequireNoError(t, "franz-go decompressing "+what, err)
				expect.RequireEqual(t, what+", as franz-go reads them", other, src)
				for _, cut := range []int{0, 1, len(packed) / 2, len(packed) - 1} {
					if got, err := Decompress(nil, packed[:cut], codec, len(src)); err == nil && len(got) == len(src) {
						t.Fatalf("%s, truncated to %d of %d: got all bytes, want an error or fewer", what, cut, len(packed))
					}
				}
			}
		}
	}
}

func TestCodecs_PROD_13_snappy_is_read_raw_and_in_xerial_framing(t *testing.T) {
	for _, src := range samples() {
		got, err := Decompress(nil, s2.EncodeSnappy(nil, src), Snappy, len(src))
		testkit.Check(t, err)
		expect.RequireEqual(t, fmt.Sprintf("%d bytes of raw snappy after a round trip", len(src)), got, src)
	}

	one, _ := compress(nil, []byte("one "), Snappy, 0)
	two, _ := compress(nil, []byte("two"), Snappy, 0)
	got, err := Decompress(nil, append(bytes.Clone(one), two...), Snappy, 100)
	testkit.Check(t, err)
	expect.Equal(t, "contents of two joined streams", string(got), "one two")

	for name, bad := range map[string][]byte{
		"nothing":                     {},
		"a length that isn't true":    {0xff, 0xff, 0xff, 0x7f, 0, 'x'},
		"part of a block's length":    append(bytes.Clone(one), 0, 0),
		"a block longer than there":   append(bytes.Clone(one), 0x7f, 0xff, 0xff, 0xff, 1),
		"an empty block":              append(bytes.Clone(one), 0, 0, 0, 0),
		"a repeat that only s2 knows": {9, 0, 'x', 1, 1, 1, 0},
	} {
		_, err := Decompress(nil, bad, Snappy, 1<<20)
		expect.ErrorIs(t, "decompressing "+name, err, ErrCorrupt)
	}
}

func TestCodecs_lz4_accepts_and_rejects_frames_as_Kafka_does(t *testing.T) {
	src := bytes.Repeat([]byte("some text that compresses well; "), 10_000)
	frame := func(opts ...lz4.Option) []byte {
		var out bytes.Buffer
		w := lz4.NewWriter(&out)
		testkit.Check(t, w.Apply(opts...))
		_, err := w.Write(src)
		testkit.Check(t, err)
		testkit.Check(t, w.Close())
		return out.Bytes()
	}

	for name, b := range map[string][]byte{
		"defaults":        frame(),
		"4 MiB blocks":    frame(lz4.BlockSizeOption(lz4.Block4Mb)),
		"block checksums": frame(lz4.BlockChecksumOption(true)),
		"content size":    frame(lz4.SizeOption(uint64(len(src)))),
		"trailing bytes":  append(frame(), "whatever"...),
	} {
		got, err := Decompress(nil, b, LZ4, len(src))
		if expect.ErrorIs(t, "a frame with "+name, err, nil) {
			expect.Equal(t, "contents of a frame with "+name, got, src)
		}
	}

	edit := func(at int, with byte) []byte {
		b := frame(lz4.BlockChecksumOption(true))
		b[at] = with
		if at > 10 {
			b[at] ^= frame(lz4.BlockChecksumOption(true))[at]
		}
		return b
	}
	for name, b := range map[string][]byte{
		"magic":             edit(0, 5),
		"version":           edit(4, 0xb0),
		"dependent blocks":  edit(4, 0x50),
		"block size":        edit(5, 0x30),
		"reserved bits":     edit(5, 0x71),
		"header checksum":   edit(6, 1),
		"block checksum":    edit(100, 0xff),
		"block too long":    edit(10, 0x40),
		"no end":            frame(lz4.ChecksumOption(false))[:100],
		"legacy frame":      {0x02, 0x21, 0x4c, 0x18, 0, 0, 0, 0},
		"a header only":     frame()[:6],
		"content size only": frame(lz4.SizeOption(uint64(len(src))))[:10],
	} {
		_, err := Decompress(nil, b, LZ4, 1<<30)
		expect.ErrorIs(t, fmt.Sprintf("the bad frame %q", name), err, ErrCorrupt)
	}
}

func TestCodecs_zstd_accepts_large_windows_without_allocating_them(t *testing.T) {
	src := bytes.Repeat([]byte("some text that compresses well; "), 20_000)
	for _, window := range []int{1 << 20, 32 << 20, 128 << 20} {
		var out bytes.Buffer
		w, err := zstd.NewWriter(&out, zstd.WithWindowSize(window))
		testkit.Check(t, err)
		for range 4 { // in chunks, so that the frame doesn't declare its content size
			_, err = w.Write(src)
			testkit.Check(t, err)
			testkit.Check(t, w.Flush())
		}
		testkit.Check(t, w.Close())
		got, err := Decompress(nil, out.Bytes(), Zstd, 4*len(src))
		expect.RequireNoError(t, fmt.Sprintf("decompressing with a window of %d bytes", window), err)
		expect.Equal(t, fmt.Sprintf("bytes decompressed with a window of %d bytes", window), len(got), 4*len(src))
		_, err = Decompress(nil, out.Bytes(), Zstd, 4*len(src)-1)
		expect.RequireErrorIs(t, fmt.Sprintf("a limit of one byte less, with a window of %d bytes", window), err, ErrTooLarge)
	}

	// This frame declares a window of 128 MiB but has 3 bytes of content.
	tiny := []byte{0x28, 0xb5, 0x2f, 0xfd, 0x00, 17 << 3, 3<<3 | 1, 0, 0, 'a', 'b', 'c'}
	// The same as a single segment that declares 100 MiB of content.
	segment := []byte{0x28, 0xb5, 0x2f, 0xfd, 0xa0, 0, 0, 0x40, 6, 3<<3 | 1, 0, 0, 'a', 'b', 'c'}
	n := allocated(func() {
		for name, b := range map[string][]byte{"a huge window": tiny, "a huge content size": segment} {
			got, err := Decompress(nil, b, Zstd, 1<<30)
			expect.ErrorIs(t, "a frame that declares "+name, err, nil)
			expect.Equal(t, "contents of a frame that declares "+name, string(got), "abc")
		}
	})
	if n > 8<<20 {
		t.Errorf("bytes allocated for 3 bytes of content: got %d, want at most 8 MiB", n)
	}

	tiny[5] = 20 << 3
	_, err := Decompress(nil, tiny, Zstd, 1<<30)
	expect.ErrorIs(t, "a frame that declares a window of 1 GiB", err, ErrCorrupt)
}

// allocated returns how many bytes f allocates in total.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestCodecs_unknown_ones_are_rejected(t *testing.T) {
	for _, c := range []Codec{Producer, 5, 6, 7} {
		_, err := compress(nil, []byte("x"), c, 0)
		expect.ErrorIs(t, fmt.Sprintf("compressing with codec %d", c), err, ErrUnsupportedCodec)
		_, err = Decompress(nil, []byte("x"), c, 10)
		expect.ErrorIs(t, fmt.Sprintf("decompressing with codec %d", c), err, ErrUnsupportedCodec)
	}
	_, err := Decompress(nil, []byte("xy"), None, 1)
	expect.ErrorIs(t, "uncompressed bytes above the limit", err, ErrTooLarge)
}

func TestCodecs_a_declared_size_costs_nothing(t *testing.T) {
	huge := binary.AppendUvarint(nil, 1<<31-1)
	for codec, b := range map[Codec][]byte{
		Snappy: append(huge, 0, 'x'),
		// a single segment that declares 1 GiB of content
		Zstd: {0x28, 0xb5, 0x2f, 0xfd, 0xa0, 0, 0, 0, 0x40, 3<<3 | 1, 0, 0, 'a', 'b', 'c'},
	} {
		var err error
		n := allocated(func() { _, err = Decompress(nil, b, codec, 1<<20) })
		if err == nil {
			t.Errorf("%v with a huge declared size: got no error, want one", codec)
		}
		if n > 4<<20 {
			t.Errorf("bytes allocated for %v with a huge declared size: got %d, want at most 4 MiB", codec, n)
		}
	}
}

func TestXXH32_agrees_with_the_lz4_library(t *testing.T) {
	// The library writes the block checksums, and our reader verifies them with xxh32. This test covers inputs of many
	// lengths.
	for n := range 100 {
		src := bytes.Repeat([]byte{byte(n), 7, 1}, n+1)
		var out bytes.Buffer
		w := lz4.NewWriter(&out)
		testkit.Check(t, w.Apply(lz4.BlockChecksumOption(true)))
		_, err := w.Write(src)
		testkit.Check(t, err)
		testkit.Check(t, w.Close())
		got, err := Decompress(nil, out.Bytes(), LZ4, len(src))
		expect.RequireNoError(t, fmt.Sprintf("decompressing %d bytes with block checksums", len(src)), err)
		expect.RequireEqual(t, fmt.Sprintf("%d bytes after a round trip", len(src)), got, src)
	}
}

func BenchmarkDecompress(b *testing.B) {
	src := bytes.Repeat([]byte("some text that compresses well; "), 3000)
	for _, codec := range codecs[1:] {
		packed, err := compress(nil, src, codec, DefaultLevel)
		testkit.Check(b, err)
		b.Run(fmt.Sprint(codec), func(b *testing.B) {
			b.SetBytes(int64(len(src)))
			b.ReportAllocs()
			dst := make([]byte, 0, len(src)+1)
			for b.Loop() {
				if _, err := Decompress(dst, packed, codec, len(src)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
