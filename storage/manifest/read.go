package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage/vfs"
)

// ErrOtherLog means that a manifest is valid, but belongs to another log.
var ErrOtherLog = errors.New("the segment manifest belongs to another log")

// Stored is what a manifest's files say.
type Stored struct {
	// Found is true if the main file is usable. If it exists but isn't, Problem is ErrOtherLog or wraps ErrCorrupt.
	Found   bool
	Problem error
	Start   Start
	// Records are sorted and don't overlap. DurableEnd is the end of the last durable one, or 0.
	Records    []Record
	DurableEnd int64
	// Outdated takes the place of the durable records if a full disk kept Withdraw from writing. The log may have deleted
	// or truncated any of these segments since.
	Outdated []Record

	header header
	crc    uint32 // of the main file
	// used are the files that count, and obsolete those that Restore removes.
	used, obsolete []string
}

// Read reads those of the manifest's files that are among the given names. It changes nothing.
func (m *Manifest) Read(names []string) (Stored, error) {
	var s Stored
	for _, file := range []struct {
		name string
		// parse adds the file's contents to s, and reports whether the file stays.
		parse func(s *Stored, b []byte, o *Options) bool
	}{
		{File, (*Stored).parseMain},
		{outdatedFile, (*Stored).parseOutdated},
		{journalFile, (*Stored).parseJournal},
		{unsyncedFile, (*Stored).parseUnsynced},
	} {
		if !slices.Contains(names, file.name) {
			continue
		}
		b, err := vfs.ReadFile(m.fs, m.path(file.name), maxFileBytes)
		if err != nil && !errors.Is(err, vfs.ErrTooLarge) && !vfs.Unreadable(err) {
			return Stored{}, err
		}
		if file.parse(&s, b, &m.options) {
			s.used = append(s.used, file.name)
		} else {
			s.obsolete = append(s.obsolete, file.name)
		}
		if err != nil && file.name == File {
			s.Problem = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
	}
	return s, nil
}

func (s *Stored) parseMain(b []byte, o *Options) bool {
	h, records, err := decode(b)
	if err != nil {
		s.Problem = err
		return false
	}
	if !o.Owner.matches(h.owner) {
		s.Problem = ErrOtherLog
		return true // until the next Flush, because the whole directory may turn out to be another log's
	}
	s.Found, s.header, s.Start, s.crc = true, h, h.start, storedCRC(b)
	s.Records, s.DurableEnd = records, endOf(records)
	return true
}

func (s *Stored) parseOutdated(b []byte, o *Options) bool {
	h, records, err := decode(b)
	if s.Found || err != nil || !o.Owner.matches(h.owner) {
		return false
	}
	s.Outdated, s.crc = records, storedCRC(b)
	return true
}

func (s *Stored) parseUnsynced(b []byte, o *Options) bool {
	b, sameBoot := bytes.CutPrefix(b, []byte(o.BootID))
	h, records, err := decode(b)
	if !sameBoot || o.BootID == "" || err != nil || !o.Owner.matches(h.owner) {
		return false
	}
	for _, r := range records {
		if r.Start >= s.DurableEnd {
			r.Unsynced = true
			s.Records = append(s.Records, r)
		}
	}
	return true
}

func (s *Stored) parseJournal(b []byte, _ *Options) bool {
	switch {
	case s.Found:
		s.Records = decodeJournal(s.Records, s.crc, b)
		s.DurableEnd = endOf(s.Records)
	case s.Outdated != nil:
		s.Outdated = decodeJournal(s.Outdated, s.crc, b)
	default:
		return false
	}
	return true
}

// Restore continues from what Read has returned, and removes the unusable files. The caller then attaches the segments.
// It must be called before the manifest is shared.
func (m *Manifest) Restore(s *Stored) error {
	if s.Found {
		m.start.Store(new(s.Start))
		m.activeTxns.Store(new(s.header.activeTxns))
		for i, offset := range s.header.bounds {
			m.bounds[i].Store(offset)
		}
	}
	if errors.Is(s.Problem, ErrOtherLog) || slices.Contains(s.used, outdatedFile) {
		m.MarkChanged()
	}
	m.hasOutdatedFile = slices.Contains(s.used, outdatedFile)
	m.journal.exists = slices.Contains(s.used, journalFile)
	m.unsynced.exists = slices.Contains(s.used, unsyncedFile)
	for _, name := range s.obsolete {
		if err := m.remove(name); err != nil {
			return err
		}
	}
	return nil
}
