package storage_test

import (
	"context"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

func init() {
	storage.OpenDataDirs = func(c storage.DataDirsConfig) (storage.DataDirs, error) {
		m, err := dirs.OpenManager(context.Background(), dirs.ManagerConfig{FS: c.FS, Dirs: c.Dirs, ClusterID: "c",
			NodeID: 1, LazyDirs: c.LateFolders, NowMillis: c.NowMillis, BootID: c.BootID, CheckViews: true})
		return manager{m}, err
	}
}

type manager struct{ *dirs.Manager }

func (m manager) Moves() (moves []storage.Stepper) {
	for _, mv := range m.Manager.Moves() {
		moves = append(moves, mv)
	}
	return moves
}

func (m manager) Errors() (errs []error) {
	for _, d := range m.Dirs() {
		errs = append(errs, d.Err)
	}
	return errs
}
