package awsconfig

import (
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/kbroker/kbroker/internal/base/httpproxy"
)

// maxIdleConnections is larger than the number of concurrent requests that any caller makes.
const maxIdleConnections = 32

// newHTTPClient returns the SDK's own type of client, because the SDK can add AWS_CA_BUNDLE to no other.
func newHTTPClient(rule *httpproxy.Rule, idleTimeout time.Duration, roots *x509.CertPool) *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.MaxIdleConnsPerHost = maxIdleConnections
		t.DialContext = dialWithIdleTimeout(idleTimeout)
		t.Proxy = rule.Proxy
		t.TLSClientConfig.RootCAs = roots
	})
}

// rootsOf returns the CAs that a configuration's client trusts, or nil for the system's.
func rootsOf(cfg aws.Config) *x509.CertPool {
	return cfg.HTTPClient.(*awshttp.BuildableClient).GetTransport().TLSClientConfig.RootCAs
}

// nameProxy returns an API option that adds the proxy to the errors of requests that went through one.
func nameProxy(rule *httpproxy.Rule) func(*middleware.Stack) error {
	check := func(
		ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler,
	) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		request, isRequest := in.Request.(*smithyhttp.Request)
		response, isResponse := out.RawResponse.(*smithyhttp.Response)
		if isRequest && isResponse {
			err = rule.Check(request.WithContext(ctx), response.Response, err)
		}
		return out, metadata, err
	}
	return func(stack *middleware.Stack) error {
		return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("NameProxy", check), middleware.After)
	}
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
