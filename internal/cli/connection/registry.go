package connection

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/systemroots"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/client"
)

const (
	// defaultHTTPAddress is the default address of a broker's HTTP listener.
	defaultHTTPAddress = "127.0.0.1:9644"
	// registryPath is where a broker's HTTP listener serves the registry.
	registryPath = "/registry"
	// clusterCheckTimeout limits the check that a registry belongs to the cluster.
	clusterCheckTimeout = 5 * time.Second
	// maxClusterIDResponseBytes is the maximum size of the response with the cluster ID.
	maxClusterIDResponseBytes = 4 << 10

	registryURLProperty = "schema.registry.url"
)

// Registry returns a registry client, which must be closed. kafka is nil for a command that uses only the registry.
// Otherwise a broker's registry must belong to the cluster of that client.
func (f *Flags) Registry(ctx context.Context, kafka *kgo.Client) (*client.Client, error) {
	if f.HTTP != "" && f.RegistryURL != "" {
		return nil, errors.New("--http and --registry-url cannot be used together")
	}
	named := cmp.Or(f.RegistryURL, os.Getenv(RegistryVariable))
	file, err := f.ChooseFile(RegistryClient) // a command with a Kafka client has already chosen
	if err != nil {
		return nil, err
	}

	ofFile := file.Settings().Property(registryURLProperty)
	fileHasHTTPPort := file.Settings().Property(kafkaclient.HTTPURLProperty) != ""
	switch {
	case f.HTTP != "":
		return f.registryAtHTTPPort(ctx, file, kafka)
	case file.IsSaved && named != "" && named != ofFile:
		return f.registryAt(named, File{}, kafka)
	case named != "" || ofFile != "":
		return f.registryAt(cmp.Or(named, ofFile), file, kafka)
	case file.IsSaved || fileHasHTTPPort:
		return f.registryAtHTTPPort(ctx, file, kafka)
	}
	return f.localRegistry(ctx, file, kafka)
}

// registryOptions returns the file's settings for a registry, with the flags for TLS.
func (f *Flags) registryOptions(file File) (o client.Options, err error) {
	s := file.Settings()
	if s.InheritsLogin() {
		if s.Credentials, err = f.Credentials(); err != nil {
			return o, err
		}
	}
	if o, err = s.RegistryOptions(); err != nil {
		return o, fmt.Errorf("%s: %w", file.Path, err)
	}
	switch {
	case o.LoginHint != "":
		o.LoginHint += " (in " + file.Path + ")"
	case o.User != "":
		o.LoginHint = "Check basic.auth.user.info in " + file.Path
	}

	if f.asksForTLS(file) {
		o.CheckImpliedHTTP = config.CheckPasswordOverHTTP
	}
	if f.CAFile != "" {
		o.TLS, err = f.trustedCAs()
	}
	return o, err
}

// addLogin gives the options the password for the brokers, unless they have a user of their own. A user on the command
// line overrides that of the saved connection, which the command line doesn't show.
func (f *Flags) addLogin(o *client.Options, file File) error {
	login, err := f.login(file)
	if o.User == "" || (file.IsSaved && f.hasUser()) {
		o.User, o.Password, o.LoginHint = login.User, login.Password, ""
	}
	return err
}

// registryAt returns a client for a URL, which may be that of any registry.
func (f *Flags) registryAt(url string, file File, kafka *kgo.Client) (*client.Client, error) {
	o, err := f.registryOptions(file)
	if err != nil {
		return nil, err
	}
	// Any registry must not see the password for the brokers. Without brokers, a flag's user can only be meant for it.
	if kafka == nil && f.hasUser() {
		if err := f.addLogin(&o, file); err != nil {
			return nil, err
		}
	}
	if f.HTTPTLS != nil && *f.HTTPTLS && o.TLS == nil {
		o.TLS = &tls.Config{} // a URL without a scheme then means https
	}
	return client.New(url, o)
}

// registryAtHTTPPort returns a client for the registry at --http, or at the file's HTTP port.
func (f *Flags) registryAtHTTPPort(ctx context.Context, file File, kafka *kgo.Client) (*client.Client, error) {
	flags := *f
	if f.HTTP != "" {
		flags.HTTPTLS = cmp.Or(f.HTTPTLS, httpTLSOfEnvironment())
	}
	port, err := flags.HTTPPort(LocalBroker{})
	if err != nil {
		return nil, err
	}

	var o client.Options
	isOnlyRegistry := file.Settings().Property(registryURLProperty) == ""
	if port.IsOfFile && isOnlyRegistry { // otherwise the file's settings for a registry are another one's
		if o, err = f.registryOptions(file); err != nil {
			return nil, err
		}
	}
	user, password, err := port.Login()
	if err != nil {
		return nil, err
	}
	if o.User == "" || f.hasUser() {
		o.User, o.Password, o.LoginHint = user, password, port.loginHint
	}
	o.TLS = cmp.Or(o.TLS, port.TLS(port.parsed().Hostname()))
	o.Hints = port.hints
	return registryOfCluster(ctx, port.URL+registryPath, o, kafka)
}

// localRegistry returns a client for the registry that the broker's environment variables describe.
func (f *Flags) localRegistry(ctx context.Context, file File, kafka *kgo.Client) (*client.Client, error) {
	o, err := f.registryOptions(file)
	if err == nil {
		err = f.addLogin(&o, file)
	}
	if err != nil {
		return nil, err
	}
	url, isOnThisMachine, err := localRegistryURL(&o, cmp.Or(f.HTTPTLS, httpTLSOfEnvironment()))
	if err != nil {
		return nil, err
	}
	if kafka != nil {
		return localRegistryOfCluster(ctx, url, isOnThisMachine, o, kafka)
	}

	if file.Path != "" && isOnThisMachine {
		brokers, err := f.brokers(file)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(brokers, isThisMachine) {
			_, missing := file.httpURLs()
			return nil, missing
		}
	}
	return client.New(url, o)
}

// LocalRegistry returns a client for the registry that the broker's environment variables describe, if it belongs to
// the cluster of a Kafka client.
func LocalRegistry(ctx context.Context, kafka *kgo.Client, o client.Options) (*client.Client, error) {
	url, isOnThisMachine, err := localRegistryURL(&o, httpTLSOfEnvironment())
	if err != nil {
		return nil, err
	}
	return localRegistryOfCluster(ctx, url, isOnThisMachine, o, kafka)
}

// httpTLSOfEnvironment returns the value of KBROKER_HTTP_TLS, or nil.
func httpTLSOfEnvironment() *bool {
	enabled, err := strconv.ParseBool(os.Getenv(config.Environment("http-tls")))
	if err != nil {
		return nil
	}
	return &enabled
}

// localRegistryAddress returns the registry's address in the broker's environment variables, or "".
func localRegistryAddress() (address, path string) {
	if own := os.Getenv(config.Environment("registry")); strings.Contains(own, ":") {
		return own, ""
	}
	return os.Getenv(config.Environment("http")), registryPath
}

// localRegistryURL returns the URL of the local broker's registry, and completes the options for it.
func localRegistryURL(o *client.Options, httpTLS *bool) (url string, isOnThisMachine bool, _ error) {
	given, path := localRegistryAddress()
	address := Reachable(strings.TrimSuffix(strings.TrimPrefix(given, PlainHTTP), "/"))
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = defaultHTTPAddress
	}
	o.Hints = httpFlagHints

	scheme := PlainHTTP
	switch {
	case httpTLS != nil && *httpTLS:
		host, _, _ := net.SplitHostPort(address)
		scheme, o.TLS = EncryptedHTTP, cmp.Or(o.TLS, defaultTLS(host))
	case !strings.HasPrefix(given, PlainHTTP):
		if err := o.AllowImpliedHTTP(address); err != nil {
			return "", false, err
		}
	}
	return scheme + address + path, isThisMachine(address), nil
}

// localRegistryOfCluster is registryOfCluster for a URL that the command line doesn't name. Any program may listen at a
// port of this machine, so such a port gets credentials only if the cluster runs here.
func localRegistryOfCluster(ctx context.Context, url string, isOnThisMachine bool, o client.Options,
	kafka *kgo.Client) (*client.Client, error) {
	hasCredentials := o.User != "" || o.Token != ""
	if !hasCredentials || !isOnThisMachine || hasBrokerOnThisMachine(ctx, kafka) {
		return registryOfCluster(ctx, url, o, kafka)
	}

	o.User, o.Password, o.Token = "", "", ""
	o.LoginHint = "The password isn't sent there, because the brokers aren't on this machine"
	return registryOfCluster(ctx, url, o, kafka)
}

// hasBrokerOnThisMachine reports whether a client's cluster is known to have a broker on this machine.
func hasBrokerOnThisMachine(ctx context.Context, kafka *kgo.Client) bool {
	bootstrap, _ := kafka.OptValue(kgo.SeedBrokers).([]string)
	if slices.ContainsFunc(bootstrap, isThisMachine) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, clusterCheckTimeout)
	defer cancel()
	cluster, err := kadm.NewClient(kafka).BrokerMetadata(ctx)
	return err == nil && slices.ContainsFunc(cluster.Brokers, func(b kadm.BrokerDetail) bool {
		// A broker on any machine may advertise a loopback address.
		return !config.IsLoopback(b.Host) && config.IsThisMachine(b.Host)
	})
}

func isThisMachine(address string) bool {
	host, _, _ := net.SplitHostPort(Reachable(address))
	return config.IsThisMachine(host)
}

// registryOfCluster returns a client for a broker's registry, which must belong to the cluster of kafka, unless that is
// nil. Schema IDs are not globally unique, so another cluster's registry would silently return the wrong schemas.
func registryOfCluster(ctx context.Context, url string, o client.Options, kafka *kgo.Client) (*client.Client, error) {
	if kafka == nil {
		return client.New(url, o)
	}
	ctx, cancel := context.WithTimeout(ctx, clusterCheckTimeout)
	defer cancel()
	cluster, err := kadm.NewClient(kafka).BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}

	const otherRegistry = "To use another registry, pass --http or --registry-url, or set " +
		kafkaclient.HTTPURLProperty + " in the client properties"
	id, err := fetchClusterID(ctx, url, o)
	if hinted, ok := errors.AsType[*tlshint.Error](err); ok {
		return nil, hinted
	}
	if err != nil {
		return nil, fmt.Errorf("no schema registry responds at %s: %w. %s", url, err, otherRegistry)
	}
	if id != cluster.Cluster {
		return nil, fmt.Errorf("the schema registry at %s belongs to another cluster (ID %q, not %q). %s", url, id,
			cluster.Cluster, otherRegistry)
	}
	return client.New(url, o)
}

// fetchClusterID fetches the Kafka cluster ID from a schema registry.
func fetchClusterID(ctx context.Context, url string, o client.Options) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/metadata/id", nil)
	if err != nil {
		return "", err
	}
	if o.User != "" {
		request.SetBasicAuth(o.User, o.Password)
	}
	transport := &http.Transport{TLSClientConfig: systemroots.Apply(o.TLS), DisableKeepAlives: true}
	response, err := tlshint.Transport{Base: transport, Hints: o.Hints}.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusUnauthorized && o.LoginHint != "" {
		return "", fmt.Errorf("%s. %s", response.Status, o.LoginHint)
	}
	if response.StatusCode != http.StatusOK {
		return "", errors.New(response.Status)
	}
	var result struct {
		Scope struct{ Clusters map[string]string }
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxClusterIDResponseBytes)).Decode(&result)
	return result.Scope.Clusters["kafka-cluster"], err
}
