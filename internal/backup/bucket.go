package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// bucketTries is how often a request is sent if the connection or the server fails.
	bucketTries = 6
	// firstBucketPause is the time before the second attempt. It doubles with each one.
	firstBucketPause = 250 * time.Millisecond
	// bucketTime bounds one request.
	bucketTime = 10 * time.Minute
	// maxListBytes bounds a page of a listing, and the text of an error.
	maxListBytes = 16 << 20
)

// Bucket is a Store in S3, or in a server with its interface.
//
// It sends its four kinds of request itself, because the libraries for S3 do work at the start of each program that
// has them, and so of each broker.
type Bucket struct {
	client *http.Client
	// root is the bucket's URL, and prefix the path of the backups in it.
	root   url.URL
	prefix string
	signer signer
}

// OpenBucket returns the Store at s3://BUCKET/PATH. The keys, region and endpoint are in the variables that AWS's own
// tools read.
func OpenBucket(place string, getenv func(string) string) (*Bucket, error) {
	get := func(name string) string { return strings.TrimSpace(getenv(name)) }
	_, rest, _ := strings.Cut(place, "://")
	name, prefix, _ := strings.Cut(rest, "/")
	if name == "" || strings.ContainsFunc(name, func(r rune) bool { return !isUnreserved(r) }) {
		return nil, errors.New("that is no bucket's name (allowed: s3://BUCKET/PATH; the server is in AWS_ENDPOINT_URL)")
	}
	b := &Bucket{prefix: strings.Trim(path.Clean("/"+prefix), "/"), signer: signer{
		key: get("AWS_ACCESS_KEY_ID"), secret: get("AWS_SECRET_ACCESS_KEY"), token: get("AWS_SESSION_TOKEN"),
		region: cmp.Or(get("AWS_REGION"), get("AWS_DEFAULT_REGION"), "us-east-1")}}
	if b.signer.key == "" || b.signer.secret == "" {
		return nil, errors.New("a bucket needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	aws := "s3." + b.signer.region + ".amazonaws.com"
	switch endpoint := cmp.Or(get("AWS_ENDPOINT_URL_S3"), get("AWS_ENDPOINT_URL")); {
	case endpoint != "":
		u, err := url.Parse(endpoint)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, errors.New("AWS_ENDPOINT_URL is no URL (allowed: such as https://s3.example.com:9000)")
		}
		b.root = url.URL{Scheme: u.Scheme, Host: u.Host, Path: path.Join("/", u.Path, name)}
	case strings.Contains(name, "."): // the certificate isn't valid for such a host
		b.root = url.URL{Scheme: "https", Host: aws, Path: "/" + name}
	default:
		b.root = url.URL{Scheme: "https", Host: name + "." + aws, Path: "/"}
	}
	b.client = &http.Client{Timeout: bucketTime,
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: Workers},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return b, nil
}

// Put is part of Store. The signature covers the bytes, so the server checks them.
func (b *Bucket) Put(ctx context.Context, name string, contents []byte) error {
	_, err := b.send(ctx, http.MethodPut, path.Join(b.prefix, name), nil, contents, maxListBytes)
	return err
}

// Get is part of Store.
func (b *Bucket) Get(ctx context.Context, name string, limit int64) ([]byte, error) {
	return b.send(ctx, http.MethodGet, path.Join(b.prefix, name), nil, nil, limit)
}

// Remove is part of Store.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	_, err := b.send(ctx, http.MethodDelete, path.Join(b.prefix, name), nil, nil, maxListBytes)
	return err
}

// List is part of Store.
func (b *Bucket) List(ctx context.Context, folder string) (map[string]File, error) {
	files := map[string]File{}
	query := url.Values{"list-type": {"2"}, "prefix": {path.Join(b.prefix, folder) + "/"}, "delimiter": {"/"}}
	for {
		raw, err := b.send(ctx, http.MethodGet, "", query, nil, maxListBytes)
		if err != nil {
			return nil, err
		}
		var page struct {
			XMLName               xml.Name `xml:"ListBucketResult"`
			IsTruncated           bool
			NextContinuationToken string
			Contents              []struct {
				Key          string
				Size         int64
				LastModified time.Time
			}
		}
		if err := xml.Unmarshal(raw, &page); err != nil {
			return nil, fmt.Errorf("%s doesn't answer as S3 does: %w", b.root.Host, err)
		}
		for _, f := range page.Contents {
			files[path.Base(f.Key)] = File{f.Size, f.LastModified}
		}
		if !page.IsTruncated {
			return files, nil
		}
		if page.NextContinuationToken == query.Get("continuation-token") {
			return nil, fmt.Errorf("%s doesn't say where its list of files goes on", b.root.Host)
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

// send sends a request for a key, or for the bucket if key is empty. It returns the answer's body.
func (b *Bucket) send(ctx context.Context, method, key string, query url.Values, body []byte,
	limit int64) ([]byte, error) {
	u := b.root
	u.Path = path.Join(u.Path, key)
	u.RawPath, u.RawQuery = escapePath(u.Path), strings.ReplaceAll(query.Encode(), "+", "%20")
	for try := 1; ; try++ {
		answer, err := b.sendOnce(ctx, method, u.String(), body, limit)
		if err == nil {
			return answer, nil
		}
		if _, refused := errors.AsType[refusal](err); refused || try == bucketTries ||
			!wake.Sleep(ctx, firstBucketPause<<(try-1)) {
			return nil, fmt.Errorf("%s %s%s: %w", method, u.Host, u.Path, err)
		}
	}
}

func (b *Bucket) sendOnce(ctx context.Context, method, url string, body []byte, limit int64) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, refusal{err}
	}
	b.signer.sign(request, checksum(body), time.Now())
	response, err := b.client.Do(request)
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL
	}
	defer response.Body.Close()
	status := response.StatusCode
	if status/100 != 2 {
		limit = maxListBytes
	}
	answer, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	switch {
	case err != nil:
		return nil, err
	case int64(len(answer)) > limit:
		return nil, refusal{fmt.Errorf("it has more than %d bytes", limit)}
	case status/100 == 2:
		return answer, nil
	}
	var problem struct{ Code, Message string }
	// A proxy may answer without S3's XML. Then code and message stay empty, and the status is all that is known.
	_ = xml.Unmarshal(answer, &problem)
	err = fmt.Errorf("%s %.100s: %.300s", response.Status, problem.Code, problem.Message)
	if region := response.Header.Get("X-Amz-Bucket-Region"); region != "" && region != b.signer.region {
		err = fmt.Errorf("%w (allowed: AWS_REGION=%.40s)", err, region)
	}
	if status >= 500 || status == http.StatusTooManyRequests || problem.Code == "RequestTimeout" {
		return nil, err
	}
	return nil, refusal{err}
}
