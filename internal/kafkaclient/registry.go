package kafkaclient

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

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/registry/client"
)

const (
	// localHTTP is where a broker serves HTTP unless it is told otherwise.
	localHTTP = "127.0.0.1:9644"
	// localTime is how long a registry on this machine may take to say which cluster it belongs to.
	localTime = 5 * time.Second
	// maxIdentity is the size of the longest such answer.
	maxIdentity = 4 << 10
)

// LocalRegistryURL returns the URL of the schema registry of the broker on this machine, as the variables say that the
// broker reads, and how to encrypt if it is https.
func LocalRegistryURL() (string, *tls.Config) {
	address, path := os.Getenv(config.Environment("http")), "/registry"
	if own := os.Getenv(config.Environment("registry")); strings.Contains(own, ":") {
		address, path = own, ""
	}
	host, port, err := net.SplitHostPort(strings.TrimSuffix(strings.TrimPrefix(address, "http://"), "/"))
	if err != nil {
		host, port, _ = net.SplitHostPort(localHTTP)
	}
	if a, err := netip.ParseAddr(host); host == "" || err == nil && a.IsUnspecified() {
		host = "127.0.0.1"
	}
	if encrypted, _ := strconv.ParseBool(os.Getenv(config.Environment("http-tls"))); encrypted {
		return "https://" + net.JoinHostPort(host, port) + path, &tls.Config{InsecureSkipVerify: config.IsLoopback(host)}
	}
	return "http://" + net.JoinHostPort(host, port) + path, nil
}

// LocalRegistry returns the registry of the broker on this machine if it belongs to admin's cluster. Every registry has
// a schema 1, so another cluster's would give wrong answers instead of none.
func LocalRegistry(ctx context.Context, admin *kadm.Client, o client.Options) (*client.Client, error) {
	url, encryption := LocalRegistryURL()
	o.TLS = cmp.Or(o.TLS, encryption)
	ctx, cancel := context.WithTimeout(ctx, localTime)
	defer cancel()
	cluster, err := admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	id, err := clusterOf(ctx, url, o)
	if err != nil {
		return nil, fmt.Errorf("no schema registry responds at %s: %w", url, err)
	}
	if id != cluster.Cluster {
		return nil, fmt.Errorf("the schema registry at %s belongs to another cluster", url)
	}
	return client.New(url, o)
}

// clusterOf asks a registry for the id of its Kafka cluster.
func clusterOf(ctx context.Context, url string, o client.Options) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/metadata/id", nil)
	if err != nil {
		return "", err
	}
	if o.User != "" {
		request.SetBasicAuth(o.User, o.Password)
	}
	response, err := (&http.Transport{TLSClientConfig: o.TLS, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", errors.New(response.Status)
	}
	var answer struct {
		Scope struct{ Clusters map[string]string }
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxIdentity)).Decode(&answer)
	return answer.Scope.Clusters["kafka-cluster"], err
}

// RegistryOptions reads the login and the keys for a registry from properties, as Confluent's serializers have them.
func RegistryOptions(properties map[string]string) (o client.Options, err error) {
	const prefix = "schema.registry."
	either := func(name string) string {
		return strings.TrimSpace(cmp.Or(properties[name], properties[prefix+name]))
	}
	o.User, o.Password, _ = strings.Cut(either("basic.auth.user.info"), ":")
	o.Token = either("bearer.auth.token")
	keys := Settings{Properties: map[string]string{}}
	for name, value := range properties {
		if own, found := strings.CutPrefix(name, prefix); found && strings.HasPrefix(own, "ssl.") {
			keys.Properties[own] = value
		}
	}
	if len(keys.Properties) > 0 {
		o.TLS, err = tlskeys.Client(keys.Property)
	}
	return o, err
}
