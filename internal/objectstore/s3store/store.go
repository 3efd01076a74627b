// Package s3store implements objectstore.Store on top of an S3 bucket.
//
// The AWS SDK adds 120 packages to a build. Users compile kbrokertest in their CI, so kbrokertest must not depend on
// this package, directly or indirectly. Instead, cmd/kbroker opens the bucket and passes it to the broker.
package s3store

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/kbroker/kbroker/internal/objectstore"
)

// downloadAttempts is the maximum number of attempts for a download whose response body is cut off. The SDK itself
// retries only errors that occur before the response headers have arrived.
const downloadAttempts = 3

// Store is an object store in a bucket of Amazon S3 or of a compatible server. It uses no multipart uploads, whose
// abandoned parts are billed but not listed, so the maximum object size is 5 GB.
type Store struct {
	client         *s3.Client
	bucket, prefix string
	options        objectstore.S3Options
}

func (s *Store) key(name string) string { return path.Join(s.prefix, name) }

// Put implements objectstore.Store.
func (s *Store) Put(ctx context.Context, name string, data []byte) error {
	return s.explain("writing", name, s.upload(ctx, name, data, nil))
}

// Create implements objectstore.Store.
func (s *Store) Create(ctx context.Context, name string, data []byte) error {
	err := s.upload(ctx, name, data, new("*"))
	switch statusOf(err) {
	case http.StatusPreconditionFailed:
		return objectstore.CompareExisting(ctx, s, name, data)
	case http.StatusNotImplemented: // the server has no conditional writes
		if err := objectstore.CompareExisting(ctx, s, name, data); !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
		return s.Put(ctx, name, data)
	}
	return s.explain("writing", name, err)
}

func (s *Store) upload(ctx context.Context, name string, data []byte, ifNoneMatch *string) error {
	if err := objectstore.CheckName(name); err != nil {
		return err
	}
	sum := md5.Sum(data) // the server verifies the MD5, and buckets with Object Lock require it
	in := &s3.PutObjectInput{Bucket: &s.bucket, Key: new(s.key(name)), Body: bytes.NewReader(data),
		ContentMD5: new(base64.StdEncoding.EncodeToString(sum[:])), IfNoneMatch: ifNoneMatch,
		ServerSideEncryption: types.ServerSideEncryption(s.options.Encryption)}
	if s.options.KMSKeyID != "" {
		in.SSEKMSKeyId = &s.options.KMSKeyID
	}
	_, err := s.client.PutObject(ctx, in)
	return err
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	if err := objectstore.CheckName(name); err != nil {
		return nil, err
	}
	var body bytes.Buffer
	err := s.download(ctx, name, nil, func(out *s3.GetObjectOutput) error {
		body.Reset()
		body.Grow(int(min(max(aws.ToInt64(out.ContentLength), 0), maxBytes)) + bytes.MinRead)
		_, err := body.ReadFrom(io.LimitReader(out.Body, max(maxBytes, maxBytes+1)))
		return err
	})
	switch {
	case int64(body.Len()) > maxBytes:
		return nil, objectstore.TooLarge(name, maxBytes)
	case err != nil:
		return nil, err
	}
	return body.Bytes(), nil
}

// ReadAt implements objectstore.Store.
func (s *Store) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	length := int64(len(buf))
	if err := objectstore.CheckRange(name, offset, length); err != nil {
		return err
	}
	var received int64
	byteRange := fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
	err := s.download(ctx, name, &byteRange, func(out *s3.GetObjectOutput) (err error) {
		received, err = readBody(out.Body, buf)
		return err
	})
	switch {
	case err != nil:
		return err
	case received < length:
		return objectstore.RangeError(name, offset, length)
	case received > length:
		return objectstore.TooLarge(name, length)
	}
	return nil
}

// readBody reads a response body into buf and returns the body's size, or len(buf)+1 if the body is larger than buf.
// Unlike io.ReadFull, it distinguishes a short body from a broken connection.
func readBody(body io.Reader, buf []byte) (int64, error) {
	for size := 0; ; {
		rest := buf[size:]
		if len(rest) == 0 {
			rest = make([]byte, 1) // the connection is reused only if the body was read up to io.EOF
		}
		n, err := body.Read(rest)
		size += n
		if size > len(buf) || errors.Is(err, io.EOF) {
			return int64(size), nil
		}
		if err != nil {
			return 0, err
		}
	}
}

// download sends a GET request and calls read with the response. It repeats the request if read fails.
func (s *Store) download(ctx context.Context, name string, byteRange *string,
	read func(*s3.GetObjectOutput) error) error {
	for attempt := 1; ; attempt++ {
		out, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: new(s.key(name)), Range: byteRange})
		if err != nil {
			return s.explain("reading", name, err)
		}
		if byteRange != nil && out.ContentRange == nil {
			_ = out.Body.Close()
			return s.explain("reading", name, errors.New("the server doesn't support range requests"))
		}
		err = read(out)
		_ = out.Body.Close()
		if err == nil || attempt == downloadAttempts {
			return s.explain("reading", name, err)
		}
	}
}

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, dir string) ([]objectstore.Object, error) {
	if err := objectstore.CheckName(dir); err != nil {
		return nil, err
	}
	var objects []objectstore.Object
	in := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: new(s.key(dir) + "/")}
	for {
		page, err := s.client.ListObjectsV2(ctx, in)
		if err != nil {
			return nil, s.explain("listing", dir, err)
		}
		if page.Name == nil && page.IsTruncated == nil && len(page.Contents) == 0 {
			return nil, s.explain("listing", dir, errors.New("the response is not an S3 listing. Check AWS_ENDPOINT_URL"))
		}
		for _, o := range page.Contents {
			name := strings.TrimPrefix(aws.ToString(o.Key), *in.Prefix)
			if name != "" && !strings.HasSuffix(name, "/") { // S3 web consoles create such objects as directory placeholders
				objects = append(objects, objectstore.Object{Name: name, Bytes: aws.ToInt64(o.Size),
					Modified: aws.ToTime(o.LastModified)})
			}
		}
		next := aws.ToString(page.NextContinuationToken)
		switch {
		case len(objects) > objectstore.MaxListed:
			return nil, s.explain("listing", dir, objectstore.ErrTooManyObjects)
		case !aws.ToBool(page.IsTruncated):
			return objectstore.SortByName(objects), nil
		case next == "" || next == aws.ToString(in.ContinuationToken):
			return nil, s.explain("listing", dir, errors.New("the listing is truncated, but has no new continuation token"))
		}
		in.ContinuationToken = &next
	}
}

// Delete implements objectstore.Store.
func (s *Store) Delete(ctx context.Context, name string) error {
	if err := objectstore.CheckName(name); err != nil {
		return err
	}
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: new(s.key(name))})
	if err = s.explain("deleting", name, err); !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	return nil
}

// statusOf returns the HTTP status of an error, or 0 if there was no response.
func statusOf(err error) int {
	if response, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && response.Response != nil {
		return response.HTTPStatusCode()
	}
	return 0
}

// explain shortens an SDK error, and maps it to the corresponding objectstore error. It returns nil if err is nil.
func (s *Store) explain(action, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s s3://%s/%s: %w", action, s.bucket, s.key(name), s.cause(err))
}

func (s *Store) cause(err error) error {
	if operation, ok := errors.AsType[*smithy.OperationError](err); ok {
		err = operation.Err
	}
	if _, nested := errors.AsType[*smithy.OperationError](err); nested || strings.Contains(err.Error(), "get identity") {
		return fmt.Errorf("no usable AWS credentials. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, set AWS_PROFILE, "+
			"or use an IAM role (%w)", err)
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w. Set AWS_CA_BUNDLE to the server's CA", untrusted)
	}
	if unsent, ok := errors.AsType[*url.Error](err); ok {
		return unsent.Err
	}
	api, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		return err
	}
	code, status := api.ErrorCode(), statusOf(err)
	cause := fmt.Errorf("%d %.100s: %.300s", status, code, api.ErrorMessage())
	switch {
	case code == "NoSuchKey":
		return objectstore.ErrNotFound
	case status == http.StatusRequestedRangeNotSatisfiable:
		return objectstore.ErrRange
	case status == http.StatusInsufficientStorage || strings.HasSuffix(code, "QuotaExceeded"):
		return fmt.Errorf("%w: %w", objectstore.ErrNoSpace, cause)
	}
	if response, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && response.Response != nil {
		region := response.Response.Header.Get("X-Amz-Bucket-Region")
		if region != "" && region != s.client.Options().Region {
			return fmt.Errorf("%w (the bucket is in another region: set AWS_REGION=%.40s)", cause, region)
		}
	}
	return cause
}
