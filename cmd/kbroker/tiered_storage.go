package main

import (
	"context"
	"fmt"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
)

// openTieredBucket returns the bucket of --tiered-storage, or nil if the location is not a bucket. It sends no request,
// so a broker can start and serve its local data while the object store is down.
func openTieredBucket(ctx context.Context, cfg *config.Config) (objectstore.Store, error) {
	t := cfg.TieredStorage
	if !t.IsS3() {
		return nil, nil //nolint:nilnil // the broker opens other stores itself
	}
	bucket, err := s3store.Open(ctx, t.Location, objectstore.S3Options{Endpoint: t.Endpoint, Region: t.Region,
		Addressing: t.Addressing, AccessKeyID: string(t.AccessKeyID), SecretAccessKey: string(t.SecretAccessKey),
		Encryption: t.Encryption, KMSKeyID: t.KMSKeyID})
	if err != nil {
		return nil, fmt.Errorf("opening tiered storage at %s: %w", t.Location, err)
	}
	return bucket, nil
}
