package s3store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/kbroker/kbroker/internal/awsconfig"
	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// defaultAttempts is the maximum number of attempts per request, unless AWS_MAX_ATTEMPTS or the profile sets another
	// number.
	defaultAttempts   = 5
	defaultMaxBackoff = 5 * time.Second
)

// Open returns the store at s3://BUCKET/PATH. It sends no request. Credentials, region, endpoint and CA bundle are
// resolved as in the AWS CLI: the environment, profiles, web identity, and container or instance roles.
func Open(ctx context.Context, location string, o objectstore.S3Options) (*Store, error) {
	_, rest, _ := strings.Cut(location, "://")
	bucket, prefix, _ := strings.Cut(rest, "/")
	if !regexp.MustCompile(`^[\w.~-]+$`).MatchString(bucket) {
		return nil, errors.New("invalid bucket name. Use s3://BUCKET/PATH. For a server other than Amazon S3, " +
			"set AWS_ENDPOINT_URL to its address")
	}
	if o.KMSKeyID != "" {
		o.Encryption = cmp.Or(o.Encryption, string(types.ServerSideEncryptionAwsKms))
	}
	if err := validate(o); err != nil {
		return nil, err
	}
	cfg, err := awsconfig.Load(ctx, awsconfig.Options{Region: o.Region, AccessKeyID: o.AccessKeyID,
		SecretAccessKey: o.SecretAccessKey, IdleTimeout: o.IdleTimeout})
	if err != nil {
		return nil, fmt.Errorf("loading the AWS configuration: %w", err)
	}
	client := s3.NewFromConfig(cfg, func(c *s3.Options) {
		if o.Endpoint != "" {
			c.BaseEndpoint = &o.Endpoint
		}
		if c.BaseEndpoint != nil {
			c.BaseEndpoint = new(strings.TrimSpace(*c.BaseEndpoint))
		}
		c.UsePathStyle = o.Addressing == "path"
		if o.Addressing == "" {
			c.UsePathStyle = c.BaseEndpoint != nil
		}
		// Many S3-compatible servers reject the SDK's default checksum, a CRC in an HTTP trailer. All of them accept
		// Content-MD5, so addChecksum sends that instead.
		c.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		c.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		c.ContinueHeaderThresholdBytes = -1
		c.APIOptions = append(c.APIOptions, signWithoutAcceptEncoding, removeOperationName)
		c.Retryer = newRetryer(cfg, cmp.Or(o.MaxBackoff, defaultMaxBackoff))
	})
	if endpoint := client.Options().BaseEndpoint; endpoint != nil {
		u, err := url.Parse(*endpoint)
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, errors.New("the S3 endpoint (AWS_ENDPOINT_URL) must be a URL such as https://s3.example.com:9000")
		}
	}
	return &Store{client: client, bucket: bucket, prefix: strings.Trim(path.Clean("/"+prefix), "/"), options: o}, nil
}

func validate(o objectstore.S3Options) error {
	switch {
	case !slices.Contains([]string{"", "path", "virtual"}, o.Addressing):
		return fmt.Errorf("S3 addressing must be path or virtual, not %q", o.Addressing)
	case !slices.Contains([]string{"", "AES256", "aws:kms", "aws:kms:dsse"}, o.Encryption):
		return fmt.Errorf("server-side encryption must be AES256, aws:kms or aws:kms:dsse, not %q", o.Encryption)
	case o.KMSKeyID != "" && o.Encryption == "AES256":
		return errors.New("a KMS key requires server-side encryption to be aws:kms or aws:kms:dsse, not AES256")
	}
	return nil
}

func newRetryer(cfg aws.Config, maxBackoff time.Duration) aws.Retryer {
	attempts := cmp.Or(cfg.RetryMaxAttempts, defaultAttempts)
	return retry.NewStandard(func(r *retry.StandardOptions) {
		r.MaxAttempts, r.Backoff, r.RateLimiter = attempts, retry.NewExponentialJitterBackoff(maxBackoff), ratelimit.None
		r.Retryables = append(r.Retryables,
			retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}},
			retry.IsErrorRetryableFunc(retryProxyErrors),
			retryWithNewCredentials(cfg),
			retry.RetryableErrorCode{Codes: map[string]struct{}{"ConditionalRequestConflict": {}}})
	})
}

// retryWithNewCredentials retries a request that was rejected because its session has expired, and renews the session.
func retryWithNewCredentials(cfg aws.Config) retry.IsErrorRetryableFunc {
	return func(err error) aws.Ternary {
		api, ok := errors.AsType[smithy.APIError](err)
		if !ok || !slices.Contains([]string{"ExpiredToken", "TokenRefreshRequired"}, api.ErrorCode()) {
			return aws.UnknownTernary
		}
		awsconfig.RenewCredentials(cfg)
		return aws.TrueTernary
	}
}

// retryProxyErrors retries a request that a proxy has answered with an error page, because the proxy may have failed
// to reach the server.
func retryProxyErrors(err error) aws.Ternary {
	if _, proxied := errors.AsType[*httpproxy.Error](err); proxied {
		return aws.TrueTernary
	}
	return aws.UnknownTernary
}

// signWithoutAcceptEncoding keeps Accept-Encoding out of the signature, as the AWS CLI does. Google Cloud Storage and
// some proxies rewrite that header before the signature is checked. It is still sent, so that nothing is compressed.
func signWithoutAcceptEncoding(stack *middleware.Stack) error {
	const id = "DisableAcceptEncodingGzip"
	setHeader, found := stack.Finalize.Get(id)
	if !found {
		return nil
	}
	if _, err := stack.Finalize.Remove(id); err != nil {
		return err
	}
	// A retry starts from the request as it was before the retry middleware, so it is signed without the header too.
	return stack.Finalize.Add(setHeader, middleware.After)
}

// removeOperationName removes the query parameter x-id before the request is signed. The SDK names the operation in it,
// which S3 doesn't need and some other servers reject.
func removeOperationName(stack *middleware.Stack) error {
	remove := func(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (
		middleware.BuildOutput, middleware.Metadata, error,
	) {
		if request, ok := in.Request.(*smithyhttp.Request); ok {
			parameters := strings.Split(request.URL.RawQuery, "&")
			parameters = slices.DeleteFunc(parameters, func(p string) bool { return strings.HasPrefix(p, "x-id=") })
			request.URL.RawQuery = strings.Join(parameters, "&")
		}
		return next.HandleBuild(ctx, in)
	}
	return stack.Build.Add(middleware.BuildMiddlewareFunc("RemoveOperationName", remove), middleware.After)
}
