// Package s3store implements objectstore.Store on top of an S3 bucket.
//
// A success status alone proves nothing, because proxies and load balancers respond with 200 and a page of their own.
// Each operation therefore looks for evidence that only the bucket can give, and sends a second request if the response
// has none.
//
// The AWS SDK adds 120 packages to a build. Users compile kbrokertest in their CI, so kbrokertest must not depend on
// this package, directly or indirectly. Instead, cmd/kbroker opens the bucket and passes it to the broker.
package s3store

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"path"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/kbroker/kbroker/internal/base/yield"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// bodyAttempts is the maximum number of attempts for a download or a listing whose response body is cut off or wrong.
// The SDK itself retries only errors that occur before the response headers have arrived.
const bodyAttempts = 3

// Store is an object store in a bucket of Amazon S3 or of a compatible server. It uses no multipart uploads, whose
// abandoned parts are billed but not listed, so the maximum object size is 5 GB.
type Store struct {
	client         *s3.Client
	bucket, prefix string
	options        objectstore.S3Options
	downloads      yield.Yielder
}

func (s *Store) key(name string) string { return path.Join(s.prefix, name) }

// Address returns the endpoint, the bucket and the path.
func (s *Store) Address() string {
	return aws.ToString(s.client.Options().BaseEndpoint) + "/" + path.Join(s.bucket, s.prefix)
}

// isDirectoryBucket reports whether a bucket belongs to S3 Express One Zone.
func isDirectoryBucket(bucket string) bool { return strings.HasSuffix(bucket, "--x-s3") }

// Put implements objectstore.Store.
func (s *Store) Put(ctx context.Context, name string, data []byte) error {
	return s.upload(ctx, name, data, nil)
}

// Create implements objectstore.Store.
func (s *Store) Create(ctx context.Context, name string, data []byte) error {
	// Some servers ignore the condition and others reject it, so look first.
	if err := objectstore.CompareExisting(ctx, s, name, data); !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	return s.upload(ctx, name, data, new("*"))
}

func (s *Store) upload(ctx context.Context, name string, data []byte, ifNoneMatch *string) error {
	if err := objectstore.CheckName(name); err != nil {
		return err
	}
	in := &s3.PutObjectInput{Bucket: &s.bucket, Key: new(s.key(name)), Body: bytes.NewReader(data),
		IfNoneMatch: ifNoneMatch, ServerSideEncryption: types.ServerSideEncryption(s.options.Encryption)}
	if s.options.KMSKeyID != "" {
		in.SSEKMSKeyId = &s.options.KMSKeyID
	}
	acknowledges := addChecksum(in, data)
	out, err := s.client.PutObject(ctx, in)
	switch status := statusOf(err); {
	case ifNoneMatch != nil && status == http.StatusPreconditionFailed:
		return objectstore.CompareExisting(ctx, s, name, data)
	case ifNoneMatch != nil && (status == http.StatusNotImplemented || status == http.StatusBadRequest):
		return s.Put(ctx, name, data) // the server may have no conditional writes
	case err != nil || acknowledges(out):
		return s.explain("writing", name, err)
	case rawResponse(out.ResultMetadata).ContentLength > 0:
		return s.explain("writing", name, unexpected("the response is a page, not an acknowledgement"))
	}
	// With KMS and some other kinds of encryption, the ETag is not the MD5.
	return objectstore.Confirm(ctx, s, name, data)
}

// addChecksum adds a checksum that the server verifies. It returns a function that reports whether a response repeats
// that checksum.
func addChecksum(in *s3.PutObjectInput, data []byte) func(*s3.PutObjectOutput) bool {
	if isDirectoryBucket(*in.Bucket) { // these don't support Content-MD5
		sum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(data)))
		in.ChecksumCRC32 = &sum
		return func(out *s3.PutObjectOutput) bool { return aws.ToString(out.ChecksumCRC32) == sum }
	}
	sum := md5.Sum(data) // all other servers accept an MD5, and buckets with Object Lock require a checksum
	in.ContentMD5 = new(base64.StdEncoding.EncodeToString(sum[:]))
	return func(out *s3.PutObjectOutput) bool {
		return strings.EqualFold(strings.Trim(aws.ToString(out.ETag), `"`), hex.EncodeToString(sum[:]))
	}
}

// rawResponse returns the HTTP response of a successful operation.
func rawResponse(result middleware.Metadata) *smithyhttp.Response {
	if response, ok := awsmiddleware.GetRawResponse(result).(*smithyhttp.Response); ok {
		return response
	}
	return &smithyhttp.Response{Response: &http.Response{}}
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	if err := objectstore.CheckName(name); err != nil {
		return nil, err
	}
	limit := max(maxBytes, maxBytes+1)
	var body bytes.Buffer
	err := s.download(ctx, name, nil, func(out *s3.GetObjectOutput) error {
		body.Reset()
		body.Grow(int(min(max(aws.ToInt64(out.ContentLength), 0), maxBytes)) + bytes.MinRead)
		size, err := body.ReadFrom(io.LimitReader(out.Body, limit))
		if err != nil || isFromBucket(rawResponse(out.ResultMetadata).Header) {
			return err
		}
		return s.checkListedSize(ctx, name, size, limit)
	})
	switch {
	case err != nil:
		return nil, err
	case int64(body.Len()) > maxBytes:
		return nil, objectstore.TooLarge(name, maxBytes)
	}
	return body.Bytes(), nil
}

// isFromBucket reports whether a download has a header that S3 or Google Cloud Storage adds to every object.
func isFromBucket(h http.Header) bool {
	return h.Get("X-Amz-Request-Id") != "" || h.Get("X-Goog-Generation") != "" || h.Get("X-Guploader-Uploadid") != ""
}

// checkListedSize checks that the bucket has an object of the size that was downloaded. The download stopped at limit.
func (s *Store) checkListedSize(ctx context.Context, name string, size, limit int64) error {
	key := s.key(name)
	page, err := s.listPage(ctx, &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: &key})
	if err != nil {
		return err
	}
	for _, o := range page.Contents {
		if aws.ToString(o.Key) == key && min(aws.ToInt64(o.Size), limit) == size {
			return nil
		}
	}
	return unexpected("the download doesn't match the bucket's listing")
}

// ReadAt implements objectstore.Store.
func (s *Store) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	_, err := s.ReadAtWithCRC(ctx, name, buf, offset)
	return err
}

// ReadAtWithCRC is like ReadAt, and also returns the CRC-32C of buf.
func (s *Store) ReadAtWithCRC(ctx context.Context, name string, buf []byte, offset int64) (uint32, error) {
	length := int64(len(buf))
	if err := objectstore.CheckRange(name, offset, length); err != nil {
		return 0, err
	}
	var received int64
	var sum uint32
	byteRange := fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
	err := s.download(ctx, name, &byteRange, func(out *s3.GetObjectOutput) (err error) {
		if offset == 0 && out.ContentRange == nil {
			received = length
			sum, err = s.readWholeObject(ctx, name, out, buf)
			return err
		}

		var first, last int64
		_, err = fmt.Sscanf(aws.ToString(out.ContentRange), "bytes %d-%d/", &first, &last)
		if err != nil || first != offset {
			return errWrongRange
		}
		received, sum, err = readBody(out.Body, buf, s.downloads.Yield)
		if err == nil && received < min(last-first+1, length) {
			return io.ErrUnexpectedEOF
		}
		return err
	})
	switch {
	case err != nil:
		return 0, err
	case received < length:
		return 0, objectstore.RangeError(name, offset, length)
	case received > length:
		return 0, objectstore.TooLarge(name, length)
	}
	return sum, nil
}

var errWrongRange = unexpected("the response doesn't have the requested range, so the server may not support range " +
	"requests")

// readWholeObject reads a response without a range into buf, and returns its CRC-32C. HTTP lets a server ignore a range
// and send the whole object, which is what was requested if it has the range's length.
func (s *Store) readWholeObject(ctx context.Context, name string, out *s3.GetObjectOutput, buf []byte) (uint32, error) {
	size, sum, err := readBody(out.Body, buf, s.downloads.Yield)
	switch {
	case err != nil:
		return 0, err
	case size != int64(len(buf)):
		return 0, errWrongRange
	case isFromBucket(rawResponse(out.ResultMetadata).Header):
		return sum, nil
	}
	return sum, s.checkListedSize(ctx, name, size, size+1)
}

// readBody reads a response body into buf. It returns the body's size, or len(buf)+1 if the body is larger than buf,
// and its CRC-32C. Unlike io.ReadFull, it distinguishes a short body from a broken connection.
//
// It reads in pieces and calls giveWay between them. A piece is small enough to be still in the processor's cache when
// its checksum is computed.
func readBody(body io.Reader, buf []byte, giveWay func()) (size int64, sum uint32, err error) {
	pieceEnd := int64(yield.EveryBytes)
	for castagnoli := crc32.MakeTable(crc32.Castagnoli); ; {
		if size == pieceEnd {
			giveWay()
			pieceEnd += yield.EveryBytes
		}
		rest := buf[size:min(pieceEnd, int64(len(buf)))]
		if len(rest) == 0 {
			rest = make([]byte, 1) // the connection is reused only if the body was read up to io.EOF
		}
		n, err := body.Read(rest)
		size += int64(n)
		sum = crc32.Update(sum, castagnoli, rest[:n])
		if size > int64(len(buf)) || errors.Is(err, io.EOF) {
			return size, sum, nil
		}
		if err != nil {
			return 0, 0, err
		}
	}
}

// download sends a GET request and calls read with the response. It repeats the request if read fails.
func (s *Store) download(
	ctx context.Context, name string, byteRange *string, read func(*s3.GetObjectOutput) error,
) error {
	for attempt := 1; ; attempt++ {
		out, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: new(s.key(name)), Range: byteRange})
		if err != nil {
			return s.explain("reading", name, err)
		}
		if strings.HasPrefix(aws.ToString(out.ContentType), "text/html") {
			err = unexpected("the response is a web page, not the object")
		} else {
			err = read(out)
		}
		_ = out.Body.Close()
		if err == nil || attempt == bodyAttempts {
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
		page, err := s.listPage(ctx, in)
		if err != nil {
			return nil, s.explain("listing", dir, err)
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

// listPage returns one page of a listing. It repeats the request if the response is cut off or isn't that listing.
func (s *Store) listPage(ctx context.Context, in *s3.ListObjectsV2Input) (*s3.ListObjectsV2Output, error) {
	var problem string
	for range bodyAttempts {
		page, err := s.client.ListObjectsV2(ctx, in)
		switch {
		case isUndecodable(err) && ctx.Err() == nil:
			problem = "the response is cut off or is not an S3 listing"
		case err != nil:
			return nil, err
		case page.Name == nil && page.IsTruncated == nil && len(page.Contents) == 0:
			problem = "the response is not an S3 listing"
		case !allHavePrefix(page.Contents, *in.Prefix):
			problem = "the listing has objects of another directory"
		default:
			return page, nil
		}
	}
	return nil, unexpected(problem)
}

func allHavePrefix(objects []types.Object, prefix string) bool {
	for _, o := range objects {
		if !strings.HasPrefix(aws.ToString(o.Key), prefix) {
			return false
		}
	}
	return true
}

// Delete implements objectstore.Store.
func (s *Store) Delete(ctx context.Context, name string) error {
	if err := objectstore.CheckName(name); err != nil {
		return err
	}
	out, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: new(s.key(name))})
	if err == nil && rawResponse(out.ResultMetadata).StatusCode != http.StatusNoContent {
		if _, err := s.Get(ctx, name, 0); !errors.Is(err, objectstore.ErrNotFound) {
			return s.explain("deleting", name, unexpected("the deletion was accepted, but can't be confirmed"))
		}
	}
	if err = s.explain("deleting", name, err); !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	return nil
}
