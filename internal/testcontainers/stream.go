package testcontainers

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

// wantsStream reports whether the engine may respond to a request by taking over the connection.
func wantsStream(r *http.Request) bool {
	startsExec := strings.HasPrefix(r.URL.Path, "/exec/") && strings.HasSuffix(r.URL.Path, "/start")
	return startsExec || strings.HasSuffix(r.URL.Path, "/attach") || r.Header.Get("Upgrade") != ""
}

// forwardStream passes a request on, and then the bytes of both sides, until the engine closes the connection or ctx
// ends. An HTTP proxy would give the stream a length or chunks, and Docker.DotNet rejects both.
func (e *engine) forwardStream(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	conn, err := e.transport.DialContext(ctx, "", "")
	if err != nil {
		return errorf(http.StatusBadGateway, "kbroker: the Docker engine failed: %v", err)
	}
	defer conn.Close()
	client, input, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer client.Close()
	defer context.AfterFunc(ctx, func() { conn.Close(); client.Close() })()

	// An error ends the connection, as it would without kbroker. The body is still in input, with its framing.
	go func() {
		r.Header["Transfer-Encoding"] = r.TransferEncoding
		fmt.Fprintf(conn, "%s %s%s HTTP/1.1\r\nHost: docker\r\n", r.Method, versionOf(r), r.URL.RequestURI())
		_ = r.Header.Write(conn)
		_, _ = io.Copy(conn, io.MultiReader(strings.NewReader("\r\n"), input.Reader))
		_ = conn.(interface{ CloseWrite() error }).CloseWrite()
	}()
	_ = relayResponse(ctx, client, bufio.NewReader(conn))
	return nil
}

// relayResponse copies a response. Its header must fit into the buffer of engine.
func relayResponse(ctx context.Context, client net.Conn, engine *bufio.Reader) (err error) {
	var header []byte
	for !bytes.HasSuffix(header, []byte("\r\n\r\n")) {
		if header, err = engine.Peek(len(header) + 1); err != nil {
			return err
		}
	}
	header = bytes.Clone(header)
	response, err := http.ReadResponse(engine, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	isRaw := response.ContentLength < 0 && len(response.TransferEncoding) == 0
	if !isRaw && response.StatusCode != http.StatusSwitchingProtocols {
		response.Close = true // the client's next request on this connection would bypass kbroker
		return response.Write(client)
	}

	if _, err := client.Write(header); err != nil {
		return err
	}
	awaitRead(ctx, client) // the Python client loses output that it reads together with the header
	_, err = io.Copy(client, engine)
	return err
}
