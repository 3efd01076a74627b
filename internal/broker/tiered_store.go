package broker

import (
	"errors"
	"fmt"
	"os"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// OpenTieredStore returns the directory or in-memory store that cfg specifies, or nil if there is no tiered storage. It
// can't open an S3 bucket, because kbrokertest imports this package and must not depend on the AWS SDK. cmd/kbroker
// opens the bucket and passes it in Deps.TieredStore.
func OpenTieredStore(cfg *config.Config) (objectstore.Store, error) {
	switch location := cfg.TieredStorage.Location; {
	case location == "":
		return nil, nil //nolint:nilnil // no store is no error
	case cfg.TieredStorage.IsS3():
		return nil, errors.New(`an in-process broker can't use S3 for tiered storage. Set the location to a directory or ` +
			`to "memory:"`)
	case location == config.MemoryDataDir:
		return &objectstore.Memory{MaxBytes: cfg.MemoryBudget}, nil
	default:
		if info, err := os.Stat(location); err == nil && !info.IsDir() {
			return nil, fmt.Errorf("--tiered-storage %s is not a directory", location)
		}
		return objectstore.Directory(location), nil
	}
}

// openTieredStore sets options.TieredStore, unless the program has passed one.
func (b *Broker) openTieredStore() (err error) {
	if b.options.TieredStore != nil {
		return nil
	}
	if b.cfg.TieredStorage.Location == config.MemoryDataDir && b.cfg.Cluster != nil {
		return errors.New("the brokers of a cluster can't share tiered storage in memory. Set --tiered-storage to a " +
			"bucket or a shared directory")
	}
	b.options.TieredStore, err = OpenTieredStore(b.cfg)
	return err
}
