package s3store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/logging"

	"github.com/kbroker/kbroker/internal/objectstore"
)

const (
	// defaultIdleTimeout is how long a connection may transfer nothing before its request is retried.
	defaultIdleTimeout = 20 * time.Second
	// defaultAttempts is the maximum number of attempts per request, unless AWS_MAX_ATTEMPTS or the profile sets another
	// number.
	defaultAttempts   = 5
	defaultMaxBackoff = 5 * time.Second
	// maxIdleConnections is larger than the number of concurrent requests that any caller makes.
	maxIdleConnections = 32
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
	cfg, err := loadAWSConfig(ctx, o)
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
		c.UsePathStyle = o.Addressing == "path" || o.Addressing == "" && c.BaseEndpoint != nil
		// Many S3-compatible servers reject the SDK's default checksum, a CRC in an HTTP trailer. All of them accept
		// Content-MD5, so the upload method sends that instead.
		c.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		c.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		c.ContinueHeaderThresholdBytes = -1
		c.Retryer = newRetryer(cmp.Or(cfg.RetryMaxAttempts, defaultAttempts), cmp.Or(o.MaxBackoff, defaultMaxBackoff))
	})
	if endpoint := client.Options().BaseEndpoint; endpoint != nil {
		u, err := url.Parse(*endpoint)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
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

func loadAWSConfig(ctx context.Context, o objectstore.S3Options) (aws.Config, error) {
	httpClient := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.MaxIdleConnsPerHost = maxIdleConnections
		t.DialContext = dialWithIdleTimeout(cmp.Or(o.IdleTimeout, defaultIdleTimeout))
	})
	options := []func(*config.LoadOptions) error{
		config.WithHTTPClient(httpClient),
		config.WithLogger(logging.Nop{}),
		config.WithDefaultRegion("us-east-1"),
	}
	// Values from Kubernetes secrets and environment files often end in a newline, which the SDK would keep.
	env := func(name string) string { return strings.TrimSpace(os.Getenv(name)) }
	key, secret, token := env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"), env("AWS_SESSION_TOKEN")
	if o.AccessKeyID != "" {
		key, secret, token = o.AccessKeyID, o.SecretAccessKey, ""
	}
	if key != "" && secret != "" {
		static := credentials.NewStaticCredentialsProvider(key, secret, token)
		options = append(options, config.WithCredentialsProvider(static))
	} else if key != "" || secret != "" {
		return aws.Config{}, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set. Set both")
	}
	if region := cmp.Or(o.Region, env("AWS_REGION"), env("AWS_DEFAULT_REGION")); region != "" {
		options = append(options, config.WithRegion(region))
	}
	return config.LoadDefaultConfig(ctx, options...)
}

func newRetryer(attempts int, maxBackoff time.Duration) aws.Retryer {
	return retry.NewStandard(func(r *retry.StandardOptions) {
		r.MaxAttempts, r.Backoff, r.RateLimiter = attempts, retry.NewExponentialJitterBackoff(maxBackoff), ratelimit.None
		r.Retryables = append(r.Retryables,
			retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}},
			retry.RetryableErrorCode{Codes: map[string]struct{}{"ConditionalRequestConflict": {}}})
	})
}

func dialWithIdleTimeout(timeout time.Duration) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return idleConn{Conn: conn, timeout: timeout}, nil
	}
}

// idleConn is a connection whose reads and writes fail once nothing has been transferred for the timeout. Unlike a
// deadline for the whole request, this detects an unresponsive server quickly and still allows slow transfers of large
// objects.
type idleConn struct {
	net.Conn
	timeout time.Duration
}

func (c idleConn) Read(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // fails only if the connection is closed, which Read reports
	return c.Conn.Read(b)
}

func (c idleConn) Write(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // this also extends the deadline of the pending read of the response
	return c.Conn.Write(b)
}
