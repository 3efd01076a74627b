package reset

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/reset/statefile"
	"github.com/kbroker/kbroker/storage/dirs"
)

// A snapshot contains copies of the objects in tiered storage, because the brokers may delete the originals later. Each
// restore uploads the copies under a new store ID (the prefix of a cluster's object keys), so that brokers that start
// from the same snapshot never share objects.

// objectsTimeout limits the download or upload of a snapshot's objects.
const objectsTimeout = 5 * time.Minute

var errNeedsTier = errors.New("the snapshot has tiered topics, so the broker needs --tiered-storage")

// remoteObject is an object that a metadata image lists. name is relative to the directory of the store ID.
type remoteObject struct {
	name  string
	bytes int64
}

func remoteObjects(img *metadata.Image) (all []remoteObject) {
	for _, name := range img.TopicNames() {
		t := img.Topic(name)
		for n, p := range t.Partitions {
			for _, s := range p.Remote.From(0) {
				all = append(all, remoteObject{strings.TrimPrefix(s.Key("", t.ID, int32(n)), "/"), s.ObjectBytes})
			}
		}
	}
	return all
}

// downloadObjects returns the objects that a metadata image lists. It fails if their total size exceeds maxBytes.
func downloadObjects(store objectstore.Store, img *metadata.Image, maxBytes int64) ([]dirs.StoredFile, error) {
	objects := remoteObjects(img)
	for _, o := range objects {
		maxBytes -= o.bytes
	}
	if maxBytes < 0 {
		return nil, fmt.Errorf("including the records in tiered storage, the snapshot would be larger than "+
			"%d bytes", statefile.MaxBytes)
	}
	ctx, cancel := context.WithTimeout(context.Background(), objectsTimeout)
	defer cancel()
	var files []dirs.StoredFile
	for _, o := range objects {
		data := make([]byte, o.bytes)
		if err := store.ReadAt(ctx, img.RemoteStoreID()+"/"+o.name, data, 0); err != nil {
			return nil, fmt.Errorf("reading from tiered storage: %w", err)
		}
		files = append(files, dirs.StoredFile{Name: o.name, Bytes: data})
	}
	return files, nil
}

// listedObjects returns the objects in a snapshot that the snapshot's metadata image refers to. It fails if one of them
// is missing.
func listedObjects(img *metadata.Image, files []dirs.StoredFile) (listed []dirs.StoredFile, err error) {
	byName := map[string][]byte{}
	for _, f := range files {
		byName[f.Name] = f.Bytes
	}
	for _, o := range remoteObjects(img) {
		if int64(len(byName[o.name])) != o.bytes {
			return nil, fmt.Errorf("%w: the object %s is missing", statefile.ErrCorrupt, o.name)
		}
		listed = append(listed, dirs.StoredFile{Name: o.name, Bytes: byName[o.name]})
	}
	return listed, nil
}

// withNewStoreID returns the metadata image with a new store ID, so that it no longer refers to the original brokers'
// objects in tiered storage.
func withNewStoreID(img *metadata.Image) (*metadata.Image, error) {
	if img.RemoteStoreID() == "" {
		return img, nil
	}
	id := ""
	if img.NumRemoteSegments() > 0 {
		id = tier.NewStoreID()
	}
	renewed, _, err := (&metadata.Image{}).Apply(img.Index, append(img.Records(), metadata.RemoteStoreIDRecord(id)))
	return renewed, err
}

// Upload puts the contents' objects into tiered storage. Every broker of a cluster uploads them, so that no broker
// starts before the objects exist.
func (c *Contents) Upload(store objectstore.Store) error {
	id := c.Image.RemoteStoreID()
	if id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), objectsTimeout)
	defer cancel()
	err := tier.WriteMarker(ctx, store, id)
	for _, o := range c.objects {
		if err == nil {
			err = store.Put(ctx, id+"/"+o.Name, o.Bytes)
		}
	}
	if err != nil {
		return fmt.Errorf("writing the snapshot's objects to tiered storage: %w", err)
	}
	return nil
}
