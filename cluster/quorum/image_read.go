package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ReadImage returns the image that results from a node's metadata log, or an empty image if there is no log. The node
// must not be running. ReadImage works on a copy in memory and changes nothing.
func ReadImage(fsys vfs.FS, metadataDir string, nodeID int32) (*metadata.Image, error) {
	dir := path.Join(metadataDir, MetadataTopic+"-0") // the copy has this path too, because errors name it
	files, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return &metadata.Image{}, nil
	}
	if err != nil {
		return nil, err
	}
	mem := vfs.NewMem(vfs.MemOptions{})
	if err := mem.MkdirAll(dir); err != nil {
		return nil, err
	}
	for _, f := range files {
		if f.IsDir() {
			continue
		}
		b, err := vfs.ReadFile(fsys, path.Join(dir, f.Name()), MaxStoredFileBytes)
		if err == nil {
			err = writeWholeFile(mem, path.Join(dir, f.Name()), b)
		}
		if err != nil {
			return nil, err
		}
	}
	quiet := slog.New(slog.DiscardHandler)
	m, state, err := openMetadataLog(mem, dir, raftID(nodeID), nil, false, false,
		func() int64 { return time.Now().UnixMilli() }, quiet)
	if err != nil {
		return nil, err
	}
	img, err := replay(state)
	return img, errors.Join(err, m.Close())
}

// replay returns the image that results from the stored snapshot and entries. In a quorum of several voters this may
// include entries that were never committed.
func replay(state controllerState) (*metadata.Image, error) {
	img := &metadata.Image{}
	if state.Snapshot != nil {
		var err error
		if img, err = metadata.DecodeSnapshot(state.Snapshot.GetData()); err != nil {
			return nil, err
		}
	}
	for _, e := range state.Entries {
		if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		records, err := metadata.DecodeRecords(e.GetData())
		if err != nil {
			return nil, fmt.Errorf("metadata entry %d: %w", e.GetIndex(), err)
		}
		if img, _, err = img.Apply(e.GetIndex(), records); err != nil {
			return nil, err
		}
	}
	return img, nil
}

func writeWholeFile(fsys vfs.FS, name string, contents []byte) error {
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(contents, 0)
	return errors.Join(err, f.Close())
}
