package connection

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// probeTimeout is how long the ports of a list have to accept a connection. It leaves time for the request of a command
// with a timeout of two seconds.
const probeTimeout = time.Second

// httpURLs returns the file's HTTP ports. A URL's scheme says whether the file's password may travel in clear.
func (file File) httpURLs() ([]string, error) {
	values := config.SplitList(file.Settings().Property(kafkaclient.HTTPURLProperty))
	if len(values) == 0 {
		return nil, fmt.Errorf("this command needs the broker's HTTP port, but %s doesn't name it. Add "+
			"%s=https://HOST:9644 to the file, or http:// if the port has no TLS", file.Path, kafkaclient.HTTPURLProperty)
	}
	for i, value := range values {
		u, err := url.Parse(value) // neither the value nor this error is shown, because they may contain a password
		hasScheme := strings.HasPrefix(value, PlainHTTP) || strings.HasPrefix(value, EncryptedHTTP)
		if err != nil || !hasScheme || u.Hostname() == "" || strings.ContainsAny(value, "@?#") {
			return nil, fmt.Errorf("invalid %s in %s: each URL must be https://HOST:PORT or http://HOST:PORT",
				kafkaclient.HTTPURLProperty, file.Path)
		}
		values[i] = strings.TrimRight(value, "/")
	}
	return values, nil
}

// firstListening returns the first of some valid URLs that accepts a connection, or "". A single URL needs no check.
// It connects to all at once, so that the timeouts of unresponsive machines don't add up, and sends nothing.
func firstListening(urls []string) string {
	if len(urls) == 1 {
		return urls[0]
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()

	accepted := make([]chan bool, len(urls))
	for i, address := range urls {
		accepted[i] = make(chan bool, 1)
		probes.Go(func() { accepted[i] <- acceptsConnection(ctx, address) })
	}
	for i, address := range urls {
		if <-accepted[i] {
			return address
		}
	}
	return ""
}

func acceptsConnection(ctx context.Context, address string) bool {
	u, _ := url.Parse(address) // it is valid
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme)))
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was written
	return true
}
