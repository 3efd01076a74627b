package manifest

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
)

// minJournaledBytes is the size from which the main file gets a journal. Rewriting less than a page saves nothing.
const minJournaledBytes = 4096

// journal is the state of the file that continues the main file.
type journal struct {
	appendedFile
	// end is the offset at which the next record must start, or 0 if the main file has to be rewritten first.
	end int64
}

// follow starts an empty journal for a main file with the given bytes and records.
func (j *journal) follow(main []byte, records []Record) {
	if len(main) >= minJournaledBytes {
		*j = journal{appendedFile: appendedFile{crc: storedCRC(main)}, end: endOf(records)}
	}
}

func (j *journal) close() { j.end = 0 }

// accepts reports whether the records continue the stored ones without a gap.
func (j *journal) accepts(records []Record) bool {
	end := j.end
	for _, r := range records {
		if r.Start != end {
			return false
		}
		end = r.End
	}
	return j.end > 0
}

// appendToJournal durably appends records that the journal accepts. The caller holds writeMu.
func (m *Manifest) appendToJournal(records []Record) error {
	j := &m.journal
	if _, err := m.fs.Stat(m.path(File)); err != nil { // without it, the journal is of no use
		return m.write()
	}
	j.close()
	var b []byte
	for _, r := range records {
		at := len(b)
		b = appendRecord(b, r)
		j.crc = crc32.Update(j.crc, castagnoli, b[at:])
		b = binary.BigEndian.AppendUint32(b, j.crc)
	}
	isNew, flag := j.size == 0, os.O_RDWR
	if isNew {
		j.exists, flag = true, flag|os.O_CREATE
	}
	f, err := m.fs.Open(m.path(journalFile), flag)
	if errors.Is(err, fs.ErrNotExist) { // another program has removed the file
		return m.write()
	}
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // the sync reports write errors
	if _, err = f.WriteAt(b, j.size); err == nil {
		err = f.Sync()
	}
	if err == nil && isNew {
		err = m.fs.SyncDir(m.dir)
	}
	if err == nil {
		j.size, j.end = j.size+int64(len(b)), endOf(records)
	}
	return err
}

// decodeJournal extends the records of the main file with the given checksum. It stops at the first invalid record,
// which a crash may have torn.
func decodeJournal(records []Record, crc uint32, b []byte) []Record {
	for {
		d := decoder(b)
		r, ok := d.record()
		crc = crc32.Update(crc, castagnoli, b[:len(b)-len(d)])
		if !ok || len(d) < crc32.Size || binary.BigEndian.Uint32(d) != crc || r.Start != endOf(records) {
			return records
		}
		records, b = append(records, r), d[crc32.Size:]
	}
}
