// Package awsconfig loads the AWS SDK's configuration for a process that runs for months: requests time out, they
// follow kbroker's proxy rule, and rotated credentials are picked up. Like the SDK, it must not be linked into
// kbrokertest.
package awsconfig

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
	"github.com/kbroker/kbroker/internal/base/systemroots"
)

// defaultIdleTimeout is how long a connection may transfer nothing before its request is retried.
const defaultIdleTimeout = 20 * time.Second

// renewalWindow is how long before their expiry a role's credentials are renewed. By default the SDK uses them to the
// last moment, and a request that is in flight then fails.
const renewalWindow = 5 * time.Minute

// Options override the environment. Empty fields don't.
type Options struct {
	Profile, Region                            string
	AccessKeyID, SecretAccessKey, SessionToken string
	IdleTimeout                                time.Duration
}

// Load resolves credentials, region, endpoint and CA bundle as the AWS CLI does. It sends no request.
func Load(ctx context.Context, o Options) (aws.Config, error) {
	load := func(ctx context.Context) (aws.Config, error) { return loadWithRoots(ctx, o, systemroots.Pool()) }
	files := digestOfSharedFiles() // before loading, so that a concurrent change isn't missed
	cfg, err := load(ctx)
	if err != nil {
		return aws.Config{}, err
	}
	cfg.Credentials = &reloadingCredentials{load: load, files: files, current: cfg.Credentials}
	return cfg, nil
}

// loadWithRoots trusts roots, unless they are nil or a CA bundle is configured. The SDK would add the bundle to them,
// although it is meant to replace the system's CAs.
func loadWithRoots(ctx context.Context, o Options, roots *x509.CertPool) (aws.Config, error) {
	load := func(roots *x509.CertPool) (aws.Config, error) {
		options, err := loadOptions(o, roots)
		if err != nil {
			return aws.Config{}, err
		}
		return config.LoadDefaultConfig(ctx, options...)
	}

	cfg, err := load(nil)
	if err != nil || roots == nil {
		return cfg, err
	}
	if bundle := rootsOf(cfg); bundle != nil {
		return cfg, nil
	}
	return load(roots)
}

// RenewCredentials makes the next request of a configuration from Load get new credentials.
func RenewCredentials(cfg aws.Config) {
	r := cfg.Credentials.(*reloadingCredentials)
	r.mu.Lock()
	defer r.mu.Unlock()
	if cache, ok := r.current.(*aws.CredentialsCache); ok {
		cache.Invalidate()
	}
}

// env returns a variable without the newline that values from Kubernetes secrets and environment files often end in.
func env(name string) string { return strings.TrimSpace(os.Getenv(name)) }

func loadOptions(o Options, roots *x509.CertPool) ([]func(*config.LoadOptions) error, error) {
	rule := httpproxy.NewRule()
	client := newHTTPClient(rule, cmp.Or(o.IdleTimeout, defaultIdleTimeout), roots)
	apiOptions := []func(*middleware.Stack) error{nameProxy(rule)}
	options := []func(*config.LoadOptions) error{
		config.WithHTTPClient(client),
		config.WithAPIOptions(apiOptions),
		// The provider of container credentials would otherwise create a client of its own.
		config.WithEndpointCredentialOptions(func(e *endpointcreds.Options) { e.HTTPClient = client }),
		// Every other mode replaces the client's dialer, and with it the idle timeout.
		config.WithDefaultsMode(aws.DefaultsModeLegacy),
		config.WithCredentialsCacheOptions(func(c *aws.CredentialsCacheOptions) { c.ExpiryWindow = renewalWindow }),
		config.WithLogger(logging.Nop{}),
		config.WithSharedConfigProfile(o.Profile),
		config.WithRegion(cmp.Or(o.Region, env("AWS_REGION"), env("AWS_DEFAULT_REGION"))),
		config.WithDefaultRegion("us-east-1"),
	}
	if o.AccessKeyID == "" && o.Profile == "" {
		o.AccessKeyID = env("AWS_ACCESS_KEY_ID")
		o.SecretAccessKey = env("AWS_SECRET_ACCESS_KEY")
		o.SessionToken = env("AWS_SESSION_TOKEN")
	}
	if (o.AccessKeyID == "") != (o.SecretAccessKey == "") {
		return nil, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set. Set both")
	}
	if o.AccessKeyID != "" {
		static := credentials.NewStaticCredentialsProvider(o.AccessKeyID, o.SecretAccessKey, o.SessionToken)
		options = append(options, config.WithCredentialsProvider(static))
	}
	return options, nil
}

// reloadingCredentials resolves the credentials again whenever the shared credentials file or the shared config file
// has changed. The SDK reads these files only once.
type reloadingCredentials struct {
	load func(context.Context) (aws.Config, error)

	mu      sync.Mutex
	files   [sha256.Size]byte
	current aws.CredentialsProvider
}

// Retrieve implements aws.CredentialsProvider.
func (r *reloadingCredentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	return r.provider(ctx).Retrieve(ctx)
}

func (r *reloadingCredentials) provider(ctx context.Context) aws.CredentialsProvider {
	r.mu.Lock()
	defer r.mu.Unlock()
	if files := digestOfSharedFiles(); files != r.files {
		// A file that can't be loaded is probably being written, so the previous credentials stay in use.
		if cfg, err := r.load(ctx); err == nil {
			r.files = files
			r.current = cfg.Credentials
		}
	}
	return r.current
}

func digestOfSharedFiles() [sha256.Size]byte {
	// A file that can't be read counts as empty.
	keys, _ := os.ReadFile(cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()))
	profiles, _ := os.ReadFile(cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()))
	return sha256.Sum256(append(keys, profiles...))
}
