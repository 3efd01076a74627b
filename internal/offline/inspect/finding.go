package inspect

import (
	"fmt"
	"io"
)

// Severity is how serious a finding is.
type Severity string

const (
	// Corruption means that records are lost, unreadable or wrong, or would be after a restart.
	Corruption Severity = "damage"
	// Repairable means that a derived file, such as an index, is invalid. The broker rebuilds the file at startup or on
	// the next read.
	Repairable Severity = "mend"
	// Note is an informational finding that isn't a problem.
	Note Severity = "note"
)

// Finding is a problem or observation that Verify reports.
type Finding struct {
	Severity Severity
	// Code identifies the kind of finding. Codes are stable across releases.
	Code string
	// Partition is empty if the finding isn't about a partition.
	Partition string
	// File is the path of the affected file or directory.
	File string
	// Position is the byte position in the file, and Offset is the log offset at that position. Each is -1 if it doesn't
	// apply.
	Position, Offset int64
	Message          string
}

func (f *Finding) item() *item {
	it := newItem(string(f.Severity)).add("severity", jsonOnly{f.Severity}, 0).add("code", jsonOnly{f.Code}, 0)
	if f.Partition != "" {
		it.add("partition", jsonOnly{f.Partition}, 0)
	}
	it.add("file", jsonOnly{f.File}, 0)
	if f.Position >= 0 {
		it.add("position", jsonOnly{f.Position}, 0)
	}
	if f.Offset >= 0 {
		it.add("offset", jsonOnly{f.Offset}, 0)
	}
	place := f.File
	if f.Position >= 0 {
		place = fmt.Sprintf("%s@%d", f.File, f.Position)
	}
	const codeWidth = 20
	return it.add("message", jsonOnly{f.Message}, 0).
		add("", textOnly{fmt.Sprintf("%-*s %s: %s", codeWidth, f.Code, place, f.Message)}, 0)
}

// Report is the result of a verification.
type Report struct {
	Corrupt, Repairable, Note int64
	Partitions                int64
	Segments                  int64
	Batches, Records          int64
	Bytes                     int64
	Running                   bool // a broker was using the directory
	Clean                     bool // the directory was shut down cleanly
	// RemoteSegments is the number of segments that were checked in tiered storage, and RemoteBytes is the size of the
	// intact ones. RemoteUnchecked is the number of remote segments that weren't checked.
	RemoteSegments, RemoteBytes, RemoteUnchecked int64
}

// Wrong reports whether there is a finding that is more serious than a note.
func (r *Report) Wrong() bool { return r.Corrupt > 0 || r.Repairable > 0 }

// WriteFindings returns a function for VerifyOptions.Found that writes findings as text or as JSON lines.
func WriteFindings(w io.Writer, json bool) func(Finding) error {
	p := &printer{w: w, json: json}
	return func(f Finding) error { return p.print(f.item()) }
}

// Write writes the report as the last line of the output.
func (r *Report) Write(w io.Writer, json bool) error {
	p := &printer{w: w, json: json}
	it := newItem("checked").add("partitions", r.Partitions, 0).add("segments", r.Segments, 0).add("batches", r.Batches,
		0).
		add("records", r.Records, 0).add("bytes", r.Bytes, 0).add("damage", r.Corrupt, 0).
		add("mend", r.Repairable, 0).add("note", r.Note, 0)
	if r.RemoteSegments > 0 {
		it.add("remote_segments", r.RemoteSegments, 0).add("remote_bytes", r.RemoteBytes, 0)
	}
	if r.RemoteUnchecked > 0 {
		it.add("remote_unchecked", r.RemoteUnchecked, 0)
	}
	it.add("running", r.Running, 0).add("clean", r.Clean, 0)
	return p.print(it)
}
