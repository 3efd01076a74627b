package objectstore

import (
	"strings"
	"time"
)

// S3Options are the settings of a bucket, for package s3store.
type S3Options struct {
	// Addressing is "path" (SERVER/BUCKET) or "virtual" (BUCKET.SERVER). Empty means virtual for Amazon S3, and path
	// for a custom endpoint.
	Addressing string
	// Encryption is the server-side encryption of new objects: "AES256", "aws:kms" or "aws:kms:dsse". Empty means the
	// bucket's default, or aws:kms if KMSKeyID is set.
	Encryption, KMSKeyID string
	// Endpoint, Region and the access key override the values from the environment if they are not empty.
	Endpoint, Region, AccessKeyID, SecretAccessKey string
	// IdleTimeout and MaxBackoff replace the defaults if they are positive.
	IdleTimeout, MaxBackoff time.Duration
}

// IsS3URL reports whether a location names a bucket.
func IsS3URL(location string) bool { return strings.HasPrefix(strings.ToLower(location), "s3://") }
