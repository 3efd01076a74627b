package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// simulateStartup opens the log as a broker would at startup, and reports which files the broker would change. The
// changes are made only in memory.
func (p *partition) simulateStartup() error {
	overlay := vfs.NewOverlay(p.fs, maxSimulatedBytes, p.o.Now)
	warnings := &warnings{}
	var truncations []storage.Truncation
	cfg := storage.DefaultLogConfig()
	cfg.Compact = p.compacted
	if img := p.dataDirState().image; img != nil {
		info := img.Partition(p.tp.Topic, p.tp.Partition)
		cfg.Tiering.Enabled = info != nil && info.Remote.Active()
	}
	o := storage.OpenOptions{
		NowMillis: p.o.Now.UnixMilli(), CleanShutdown: !p.crashed(), RecoveryPoint: p.recoveryPoint, LogStart: p.logStart,
		FirstDirty: p.dataDirState().cleaned[p.tp], BootID: p.o.BootID,
		Logger: slog.New(warnings), OnTruncation: func(c storage.Truncation) { truncations = append(truncations, c) },
	}
	if p.tp.Topic == quorum.MetadataTopic && !p.report.Running && p.fitsInMemory() {
		// Other errors are reported by TryOpen below.
		if err := quorum.FindCorruption(overlay, p.dir, o.Logger); errors.Is(err, quorum.ErrMetadataCorrupt) {
			return p.reportFile("", Corruption, "start-fails", -1, -1, "startup would fail: %v", err)
		}
	}
	opened, err := storage.TryOpen(overlay, p.dir, p.tp, storage.TopicID{}, cfg, o)
	if errors.Is(err, vfs.ErrBudget) {
		return p.reportFile("", Note, "start-unknown", -1, -1,
			"can't determine what startup would do: simulating it would take more than %s of memory",
			progress.Bytes(maxSimulatedBytes))
	}
	for _, c := range truncations {
		if c.Padding {
			continue
		}
		if err := p.reportTruncation(c); err != nil {
			return err
		}
	}
	if err != nil {
		s := Corruption
		if p.report.Running {
			s = Note
		}
		return p.reportFile("", s, "start-fails", -1, -1, "startup would leave the partition offline: %v", err)
	}
	if err := p.reportHoles(opened.Damaged, cfg, o); err != nil || p.report.Running {
		return err
	}
	for _, w := range warnings.list {
		if err := p.reportFile("", Repairable, "start-mends", -1, -1, "startup would log this warning: %s", w); err != nil {
			return err
		}
	}
	return p.reportChanges(overlay, truncations)
}

// reportHoles reports the offsets that the log should hold but doesn't. A running broker may have deleted or compacted
// segments during the simulation, so its holes count only if a second simulation finds them too.
func (p *partition) reportHoles(holes []storage.OffsetRange, cfg storage.LogConfig, o storage.OpenOptions) error {
	if p.report.Running && len(holes) > 0 {
		o.Logger, o.OnTruncation = nil, nil
		overlay := vfs.NewOverlay(p.fs, maxSimulatedBytes, p.o.Now)
		if again, err := storage.TryOpen(overlay, p.dir, p.tp, storage.TopicID{}, cfg, o); err == nil {
			holes = slices.DeleteFunc(holes, func(r storage.OffsetRange) bool { return !slices.Contains(again.Damaged, r) })
		}
	}
	for _, r := range holes {
		if err := p.reportFile("", Corruption, "hole", -1, r.Start,
			"offsets %d to %d are missing or corrupt; the broker repairs them if there is another copy", r.Start,
			r.End-1); err != nil {
			return err
		}
	}
	return nil
}

// maxSearchedFile limits the size of the metadata log files that are searched for corruption, because the search reads
// each file into memory. The limit is twice the normal segment size of 8 MiB.
const maxSearchedFile = 16 << 20

// fitsInMemory reports whether each of the directory's files is small enough to be read into memory.
func (p *partition) fitsInMemory() bool {
	entries, err := p.fs.ReadDir(p.dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		info, err := e.Info()
		return err != nil || info.Size() > maxSearchedFile
	})
}

// reportTruncation reports the records that startup would truncate.
func (p *partition) reportTruncation(c storage.Truncation) error {
	name := storage.SegmentFileName(c.Segment, storage.FileLog)
	s := Corruption
	if p.report.Running && c.Segments == 0 {
		// A running broker may be in the middle of a write, which looks like an incomplete batch.
		if p.hasCompletedWriteAt(name, c.Position) {
			return nil
		}
		s = Note
	}
	if c.Segments > 0 {
		return p.reportFile(name, s, "start-drops", c.Position, c.Offset,
			"startup would set aside the %d segments after this one: the log would end at offset %d", c.Segments, c.Offset)
	}
	return p.reportFile(name, s, "start-cuts", c.Position, c.Offset,
		"startup would truncate %d bytes (%v): the log would end at offset %d", c.Bytes, c.Cause, c.Offset)
}

// reportChanges reports the files that startup would change. Truncations are left to reportTruncation.
func (p *partition) reportChanges(overlay *vfs.Overlay, truncations []storage.Truncation) error {
	changes, err := overlay.Changes()
	if err != nil {
		return p.reportFile("", Note, "start-unknown", -1, -1, "can't determine what startup would change: %v", err)
	}
	var rewritten, removed []string
	for _, c := range changes {
		name, ok := dirs.ParseFileName(path.Base(c.Path))
		switch {
		case !ok || name.Leftover != "":
			continue // temporary and unknown files have already been reported
		case name.Kind == storage.FileSnapshot && p.tp.Topic == quorum.MetadataTopic:
			continue // producer snapshots don't matter for the metadata log, which has no producers
		case name.Kind == storage.FileCut:
			continue // these hold the records of a truncation
		case name.Kind == storage.FileLog && c.Kind != vfs.Created:
			if len(truncations) == 0 {
				removed = append(removed, path.Base(c.Path))
			}
		case c.Kind == vfs.Removed:
			removed = append(removed, path.Base(c.Path))
		default:
			rewritten = append(rewritten, path.Base(c.Path))
		}
	}
	if len(rewritten) > 0 {
		if err := p.reportFile("", Note, "start-writes", -1, -1, "startup would rewrite %s", names(rewritten)); err != nil {
			return err
		}
	}
	if len(removed) > 0 {
		return p.reportFile("", Note, "start-removes", -1, -1, "startup would remove or replace %s", names(removed))
	}
	return nil
}

// names joins the first few names of a list.
func names(list []string) string { return text.Some(list, 8) }

// warnings is a slog.Handler that collects storage's warnings.
type warnings struct{ list []string }

func (w *warnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (w *warnings) WithAttrs([]slog.Attr) slog.Handler               { return w }
func (w *warnings) WithGroup(string) slog.Handler                    { return w }

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	if len(w.list) >= maxWarnings {
		return nil
	}
	text := r.Message
	reported := false
	r.Attrs(func(a slog.Attr) bool {
		if a.Key != "partition" {
			text += fmt.Sprintf(" %s=%v", a.Key, a.Value)
		}
		// A warning with one of these attributes is about a truncation or a hole, which are reported separately.
		reported = reported || a.Key == "bytes" || a.Key == "segments" || a.Key == "offsets"
		return true
	})
	if !reported {
		w.list = append(w.list, text)
	}
	return nil
}
