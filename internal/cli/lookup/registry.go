package lookup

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
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/base/systemroots"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/registry/client"
)

const (
	// defaultHTTPAddress is the default address of a broker's HTTP listener.
	defaultHTTPAddress = "127.0.0.1:9644"
	// localRegistryTimeout is the timeout for fetching the cluster ID from the local schema registry.
	localRegistryTimeout = 5 * time.Second
	// maxClusterIDResponseBytes is the maximum size of the response with the cluster ID.
	maxClusterIDResponseBytes = 4 << 10
)

// LocalRegistryURL returns the URL of the local broker's schema registry, derived from the broker's environment
// variables. For an https URL, it fills in the TLS configuration of the options, unless they have one.
func LocalRegistryURL(o *client.Options) (string, error) {
	address, path := os.Getenv(config.Environment("http")), "/registry"
	if own := os.Getenv(config.Environment("registry")); strings.Contains(own, ":") {
		address, path = own, ""
	}
	host, port, err := net.SplitHostPort(strings.TrimSuffix(strings.TrimPrefix(address, "http://"), "/"))
	if err != nil {
		host, port, _ = net.SplitHostPort(defaultHTTPAddress)
	}
	ip, err := netip.ParseAddr(host)
	isWildcard := err == nil && ip.IsUnspecified()
	if host == "" || isWildcard {
		host = "127.0.0.1"
	}
	if encrypted, _ := strconv.ParseBool(os.Getenv(config.Environment("http-tls"))); encrypted {
		o.TLS = cmp.Or(o.TLS, &tls.Config{InsecureSkipVerify: config.IsLoopback(host)})
		return "https://" + net.JoinHostPort(host, port) + path, nil
	}
	if !strings.HasPrefix(address, "http://") {
		if err := o.AllowImpliedHTTP(net.JoinHostPort(host, port)); err != nil {
			return "", err
		}
	}
	return "http://" + net.JoinHostPort(host, port) + path, nil
}

// LocalRegistry returns a client for the local broker's schema registry, if that registry belongs to the cluster that
// the admin client is connected to. Schema IDs are not globally unique, so another cluster's registry would silently
// return the wrong schemas.
func LocalRegistry(ctx context.Context, admin *kadm.Client, o client.Options) (*client.Client, error) {
	url, err := LocalRegistryURL(&o)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, localRegistryTimeout)
	defer cancel()
	cluster, err := admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	id, err := fetchClusterID(ctx, url, o)
	if err != nil {
		return nil, fmt.Errorf("no schema registry responds at %s: %w", url, err)
	}
	if id != cluster.Cluster {
		return nil, fmt.Errorf("the schema registry at %s belongs to another cluster (ID %q, not %q)", url, id,
			cluster.Cluster)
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
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", errors.New(response.Status)
	}
	var result struct {
		Scope struct{ Clusters map[string]string }
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxClusterIDResponseBytes)).Decode(&result)
	return result.Scope.Clusters["kafka-cluster"], err
}
