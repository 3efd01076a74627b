package inspect

import (
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func padded(b []byte) []byte { return slices.Concat(b, make([]byte, 4096-len(b)%4096)) }

func TestPadding_in_the_active_segment_is_not_marked_by_a_dump(t *testing.T) {
	fsys := dataDir(t)
	file := slices.Max(logs(t, fsys))
	b := slurp(t, fsys, file)
	spit(t, fsys, file, padded(b))
	text := dump(t, fsys, file, DumpOptions{})
	expect.Equal(t, "good batches in\n"+text, strings.Count(text, "crc=ok"), len(positions(t, b)))
	expect.Equal(t, "marks in\n"+text, strings.Count(text, "BAD"), 0)
}

func TestPadding_in_a_closed_segment_is_accepted_as_by_recovery(t *testing.T) {
	for name, c := range map[string]struct {
		listed, lostBatch bool
		recoveryPoint     string
		dumpAccepts       bool
		verifyAccepts     bool
	}{
		"above the recovery point": {recoveryPoint: "0", dumpAccepts: true, verifyAccepts: true},
		"below the recovery point": {recoveryPoint: "60", dumpAccepts: true},
		"listed as durable":        {recoveryPoint: "0", listed: true},
		"in place of a batch":      {recoveryPoint: "0", lostBatch: true},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := dataDir(t)
			afterCrash(t, fsys)
			spit(t, fsys, "/data/recovery-point-offset-checkpoint", []byte("0\n1\norders 0 "+c.recoveryPoint+"\n"))
			if !c.listed {
				testkit.Check(t, fsys.Remove("/data/orders-0/"+manifest.File))
			}
			file := logs(t, fsys)[0]
			b := slurp(t, fsys, file)
			if at := positions(t, b); c.lostBatch {
				b = b[:at[len(at)-1]]
			}
			spit(t, fsys, file, padded(b))

			for _, target := range []string{file, "/data"} {
				text := dump(t, fsys, target, DumpOptions{})
				expect.Equal(t, "whether a dump of "+target+" accepts the zeros", !strings.Contains(text, "BAD"), c.dumpAccepts)
			}
			r, found := verify(t, fsys, "/data")
			expect.Equal(t, "whether Verify accepts the zeros, with the findings\n"+lines(found), !r.Wrong(), c.verifyAccepts)
		})
	}
}

// changingFS has a file that a broker changes just after its size has been read, each time that it is opened.
type changingFS struct {
	*vfs.Mem
	t             *testing.T
	name          string
	before, after []byte
}

func (c changingFS) Open(name string, flag int) (vfs.File, error) {
	f, err := c.Mem.Open(name, flag)
	if err != nil || name != c.name {
		return f, err
	}
	spit(c.t, c.Mem, name, c.after)
	return &changingFile{File: f, firstSize: int64(len(c.before))}, nil
}

type changingFile struct {
	vfs.File
	firstSize int64
	sized     bool
}

func (f *changingFile) Size() (int64, error) {
	if f.sized {
		return f.File.Size()
	}
	f.sized = true
	return f.firstSize, nil
}

func TestRunningBroker_a_change_of_the_size_is_no_torn_end(t *testing.T) {
	source := dataDir(t)
	name := slices.Max(logs(t, source))
	whole := slurp(t, source, name)
	for what, c := range map[string]struct {
		before, after []byte
		torn          bool
	}{
		"the batch is completed":     {before: whole[:len(whole)-10], after: padded(whole)},
		"its header is completed":    {before: whole[:slices.Max(positions(t, whole))+10], after: whole},
		"a roll removes the padding": {before: padded(whole), after: whole},
		"the batch stays incomplete": {before: whole[:len(whole)-10], after: whole[:len(whole)-5], torn: true},
	} {
		t.Run(what, func(t *testing.T) {
			mem := source.Clone()
			afterCrash(t, mem)
			defer testkit.Must(mem.Lock("/data/.lock")).Close()
			spit(t, mem, name, c.before)
			fsys := changingFS{Mem: mem, t: t, name: name, before: c.before, after: c.after}

			text := dump(t, fsys, name, DumpOptions{})
			expect.Equal(t, "whether the dump reports a torn batch in\n"+text, strings.Contains(text, "torn batch"), c.torn)
			spit(t, mem, name, c.before)
			r, found := verify(t, fsys, "/data")
			expect.RequireEqual(t, "whether the broker runs", r.Running, true)
			isTorn := func(f Finding) bool { return f.Code == "active-tail" || f.Code == "start-cuts" }
			expect.Equal(t, "whether Verify reports a torn end in\n"+lines(found), slices.ContainsFunc(found, isTorn), c.torn)
		})
	}
}
