package s3store

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/objectstore"
)

// unexpected returns the error for a response that has a success status, but doesn't prove success.
func unexpected(problem string) error {
	return fmt.Errorf("%w: %s. Check the endpoint (AWS_ENDPOINT_URL), and whether a proxy or a maintenance page "+
		"responds in its place", objectstore.ErrUnexpectedResponse, problem)
}

// isUndecodable reports whether the SDK got a success status, but the body was cut off or isn't what S3 sends.
func isUndecodable(err error) bool {
	_, undecodable := errors.AsType[*smithy.DeserializationError](err)
	return undecodable && statusOf(err)/100 == 2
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
	if proxied, ok := errors.AsType[*httpproxy.Error](err); ok {
		return &httpproxy.Error{Proxy: proxied.Proxy, Host: proxied.Host, Err: s.cause(proxied.Err)}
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
