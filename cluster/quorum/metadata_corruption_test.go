package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	damagedDir     = "/data/" + MetadataTopic + "-0"
	damagedSegment = "00000000000000000000.log"
	damagedEntries = 6
)

// logToCorrupt returns a log whose entries are all of one size, and the bytes of its segment. It has a checkpoint after
// that many entries, unless that is 0.
func logToCorrupt(t *testing.T, checkpoint uint64, closed bool) (*vfs.Mem, []byte) {
	t.Helper()
	fs := vfs.NewMem(vfs.MemOptions{})
	s := openStored(t, fs, false)
	for range damagedEntries {
		s.append(registration(0))
	}
	var err error
	if checkpoint > 0 {
		err = s.writeSnapshot(checkpoint, 1, &raftpb.ConfState{Voters: []uint64{1}}, (&metadata.Image{}).EncodeSnapshot())
	}
	if closed {
		err = errors.Join(err, s.Close())
	}
	b, readErr := vfs.ReadFile(fs, damagedDir+"/"+damagedSegment, MaxStoredFileBytes)
	testkit.Check(t, errors.Join(err, readErr))
	return fs, b
}

// openWith opens a copy of a log in which a file has other contents, and returns the index of its last entry.
func openWith(t *testing.T, fs *vfs.Mem, name string, contents []byte) (_ *vfs.Mem, last uint64, err error) {
	t.Helper()
	fs = fs.Clone()
	testkit.Check(t, vfs.ReplaceFile(fs, damagedDir, name, contents))
	_, s, err := openMetadataLog(fs, damagedDir, 1, nil, false, false, func() int64 { return 1 },
		slog.New(slog.DiscardHandler))
	return fs, s.Snapshot.GetMetadata().GetIndex() + uint64(len(s.Entries)), err
}

func TestMetadataLog_one_bad_byte_loses_no_entry_without_an_error(t *testing.T) {
	for _, closed := range []bool{false, true} {
		fs, good := logToCorrupt(t, 0, closed)
		for at := range good {
			for _, bad := range []byte{good[at] ^ 1, good[at] ^ 0xff, 0} {
				b := slices.Clone(good)
				b[at] = bad
				after, last, err := openWith(t, fs, damagedSegment, b)
				torn := !closed && at >= len(good)-len(good)/damagedEntries && last == damagedEntries-1
				if err == nil && (last == damagedEntries || torn) {
					continue
				}

				damage := fmt.Sprintf("byte %d set to %#x (closed %v)", at, bad, closed)
				expect.RequireErrorIs(t, fmt.Sprintf("opening %d of %d entries with %s", last, damagedEntries, damage), err,
					ErrMetadataCorrupt)
				left, _ := vfs.ReadFile(after, damagedDir+"/"+damagedSegment, MaxStoredFileBytes)
				expect.RequireEqual(t, "segment after the failed open with "+damage, left, b)
			}
		}
	}
}

func TestMetadataLog_the_recovery_advice_in_the_error_works(t *testing.T) {
	fs, b := logToCorrupt(t, 0, true)
	b[len(b)/2+70] ^= 1
	_, _, err := openWith(t, fs, damagedSegment, b)
	command := regexp.MustCompile(`truncate -s (\d+) ` + damagedDir + "/" + damagedSegment)
	if err == nil || !command.MatchString(err.Error()) {
		t.Fatalf("opening a corrupt log: got the error %v, want one that matches %s", err, command)
	}

	size, _ := strconv.Atoi(command.FindStringSubmatch(err.Error())[1])
	_, last, err := openWith(t, fs, damagedSegment, b[:size])
	expect.RequireNoError(t, "opening the log after the advised truncation", err)
	expect.Equal(t, "last index after the advised truncation", last, damagedEntries/2)
}

func TestMetadataLog_corruption_that_a_checkpoint_covers_loses_nothing(t *testing.T) {
	const covered = 4
	fs, good := logToCorrupt(t, covered, true)
	for at := range len(good) / damagedEntries * covered {
		b := slices.Clone(good)
		b[at] ^= 0x80
		after, last, err := openWith(t, fs, damagedSegment, b)
		if inTerm := at%(len(good)/damagedEntries)/4 == 3; inTerm && errors.Is(err, ErrMetadataCorrupt) {
			continue // a term that is too high makes the next entry look wrong
		}

		with := fmt.Sprintf(" with byte %d corrupt", at)
		expect.RequireNoError(t, "opening the log"+with, err)
		expect.RequireEqual(t, "last index"+with, last, damagedEntries)
		expect.RequireEqual(t, "last index at the second start"+with, openStored(t, after.Clone(), false).last,
			damagedEntries)
	}
}

func TestMetadataLog_zeros_are_a_loss_of_power_only_after_the_last_clean_stop(t *testing.T) {
	for _, closed := range []bool{false, true} {
		fs, b := logToCorrupt(t, 0, closed)
		size := len(b) / damagedEntries
		clear(b[2*size : 3*size])

		_, last, err := openWith(t, fs, damagedSegment, b)
		if closed {
			expect.ErrorIs(t, "opening a log with zeros after a clean stop", err, ErrMetadataCorrupt)
			continue
		}
		expect.ErrorIs(t, "opening a log with zeros after a crash", err, nil)
		expect.Equal(t, "last index after a crash", last, 2)
	}
}

func TestMetadataLog_the_log_replaces_its_first_checkpoint(t *testing.T) {
	fs, b := logToCorrupt(t, 4, true)
	fs, last, err := openWith(t, fs, checkpointName(4, 1), []byte("garbage"))
	expect.RequireNoError(t, "opening the log with a corrupt checkpoint", err)
	expect.RequireEqual(t, "last index with a corrupt checkpoint", last, damagedEntries)

	_, _, err = openWith(t, fs, damagedSegment, b[:len(b)/2])
	expect.ErrorIs(t, "opening a log that ends before the corrupt checkpoint", err, ErrMetadataCorrupt)
}

func TestMetadataLog_is_private(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("permissions come from the parent directory")
	}
	dir := filepath.Join(t.TempDir(), MetadataTopic+"-0")
	// An earlier version has left the directory readable.
	testkit.Check(t, errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(dir+"/"+damagedSegment, nil, 0o644)))
	m, _, err := openMetadataLog(vfs.OS(), dir, 1, []uint64{1}, false, false, func() int64 { return 1 },
		slog.New(slog.DiscardHandler))
	testkit.Check(t, err)
	err = m.writeSnapshot(1, 1, &raftpb.ConfState{Voters: []uint64{1}}, (&metadata.Image{}).EncodeSnapshot())
	testkit.Check(t, errors.Join(err, m.Close()))

	for _, name := range []string{".", damagedSegment, QuorumStateFile, checkpointName(1, 1)} {
		info, err := os.Stat(filepath.Join(dir, name))
		if expect.ErrorIs(t, "Stat of "+name, err, nil) && !testkit.Private(info) {
			t.Errorf("mode of %s: got %v, want no access for group and others", name, info.Mode())
		}
	}
}
