package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path"

	"github.com/kbroker/kbroker/cluster/metadata"
	tierobject "github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

// ObjectSuffix ends the name of an object of tiered storage.
const ObjectSuffix = ".segment"

// objectFile presents a file as a store with one object.
type objectFile struct{ file io.ReaderAt }

func (o objectFile) ReadAt(_ context.Context, _ string, buf []byte, offset int64) error {
	if n, err := o.file.ReadAt(buf, offset); n < len(buf) {
		return err
	}
	return nil
}

// object dumps an object of tiered storage: its batches like a .log file, and then its footer. If the footer is
// corrupt, it searches the whole file for batches.
func (d *dumper) object(name string) error {
	f, size, err := openFile(d.fs, name)
	if err != nil {
		return fmt.Errorf("%w: %w", errFile, err)
	}
	defer f.Close()
	seg := metadata.RemoteSegment{End: math.MaxInt64}
	if k, ok := metadata.ParseRemoteKey("", metadata.RemoteDir("", metadata.TopicID{}, 0)+"/"+path.Base(name)); ok {
		seg = k.Segment
	}
	seg.ObjectBytes = size
	fd := fileDump{dumper: d, f: f, size: size, name: storage.FileName{Kind: storage.FileLog, Base: -1}, path: name,
		head: newItem("file").add("file", name, 0).add("type", "remote-segment", 0).add("bytes", size, 0)}
	if !d.onlyRecords() {
		if err := fd.begin(); err != nil {
			return err
		}
	}
	footer, footerErr := tierobject.ReadFooter(d.ctx, objectFile{f}, name, seg)
	if footerErr == nil {
		fd.size, seg.Bytes = footer.Bytes, footer.Bytes
		seg.MaxTimestamp = footer.MaxTimestamp
		footerErr = tierobject.Verify(d.ctx, objectFile{f}, name, seg)
	}
	if err := fd.log(); err != nil && !errors.Is(err, errPastEnd) {
		return err
	}
	if errors.Is(footerErr, tierobject.ErrCorrupt) {
		footerErr = fd.bad(-1, footerErr.Error())
	}
	if footerErr != nil || footer == nil || d.onlyRecords() {
		return footerErr
	}
	return fd.objectFooter(footer)
}

func (d *fileDump) objectFooter(footer *tierobject.Footer) error {
	for _, t := range footer.Aborted {
		it := newItem("aborted").add("file", jsonOnly{d.path}, 0).add("producer_id", t.ProducerID, 0).
			add("first_offset", t.FirstOffset, 0).add("last_offset", t.LastOffset, 0).
			add("last_stable_offset", t.LastStableOffset, 0)
		if err := d.out.print(it); err != nil {
			return err
		}
	}
	return d.out.print(newItem("footer").add("file", jsonOnly{d.path}, 0).add("batch_bytes", footer.Bytes, 0).
		add("state_bytes", footer.StateBytes, 0).add("max_timestamp", millis(footer.MaxTimestamp), 0))
}
