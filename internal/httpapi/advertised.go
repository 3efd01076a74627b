package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/kbroker/kbroker/internal/base/text"
)

// advertisedChange is the body of PUT /advertised.
type advertisedChange struct {
	Host string `json:"host"`
	// Port may also be a string, because scripts often copy it as text.
	Port json.Number `json:"port"`
	// If Listener is empty, the change applies to all listeners.
	Listener string `json:"listener"`
}

// change is a new advertised address for a listener, or for all listeners if listener is empty. An empty host stands
// for "auto", which derives the address from each client's connection.
type change struct {
	listener, host string
	port           int32
}

const auto = "auto"

// getAdvertised responds with the address that each listener advertises.
func (s *Server) getAdvertised(w http.ResponseWriter, _ *http.Request) {
	if s.deps.Advertised == nil {
		writeText(w, http.StatusNotFound, "this node has no Kafka listeners, so it advertises no address")
		return
	}
	advertised := map[string]string{}
	for _, l := range s.deps.Advertised.Listeners() {
		advertised[l] = s.deps.Advertised.Advertised(l)
	}
	document, err := json.Marshal(advertised)
	writeJSON(w, document, err)
}

// putAdvertised changes the advertised address. The body is HOST:PORT, auto, or JSON. Test harnesses need this call if
// they learn only after startup which host port a container's listener is mapped to.
func (s *Server) putAdvertised(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if err != nil {
		status := http.StatusBadRequest
		if tooLarge := (*http.MaxBytesError)(nil); errors.As(err, &tooLarge) {
			status = http.StatusRequestEntityTooLarge
		}
		writeText(w, status, "the body can't be read: "+err.Error())
		return
	}
	c, err := parseChange(body)
	if err == nil {
		if l := r.URL.Query().Get("listener"); c.listener == "" {
			c.listener = l
		}
		err = s.change(c)
	}
	if err != nil {
		writeText(w, http.StatusBadRequest,
			err.Error()+`; send HOST:PORT, auto, or {"host": "HOST", "port": PORT, "listener": "NAME"}`)
		return
	}
	s.deps.Logger.Info("advertised address changed", "listener", c.listener, "host", c.host, "port", c.port)
	s.getAdvertised(w, r)
}

func (s *Server) change(c change) error {
	listeners := s.deps.Advertised.Listeners()
	if c.listener != "" {
		i := slices.IndexFunc(listeners, func(l string) bool { return strings.EqualFold(l, c.listener) })
		if i < 0 {
			return fmt.Errorf("there is no listener %q; the listeners are %s", c.listener, strings.Join(listeners, ", "))
		}
		listeners = listeners[i : i+1]
	}
	for _, l := range listeners {
		s.deps.Advertised.SetAdvertised(l, c.host, c.port)
	}
	return nil
}

// parseChange parses the body of PUT /advertised. For "auto", it returns an empty host.
func parseChange(body []byte) (c change, err error) {
	decoded, err := text.Decode(body)
	if err != nil {
		return c, fmt.Errorf("malformed request body: %w", err)
	}
	if err := text.CheckUTF8(decoded); err != nil {
		return c, err
	}
	decoded = strings.TrimSpace(decoded)
	port := ""
	if strings.HasPrefix(decoded, "{") {
		var given advertisedChange
		d := json.NewDecoder(strings.NewReader(decoded))
		d.DisallowUnknownFields()
		if err := d.Decode(&given); err != nil {
			return c, fmt.Errorf("malformed request body: %s", strings.TrimPrefix(err.Error(), "json: "))
		}
		if d.More() {
			return c, errors.New("the request body has more than one JSON object")
		}
		c.host, c.listener, port = given.Host, given.Listener, given.Port.String()
	} else if c.host = strings.Trim(decoded, `"'`); !strings.EqualFold(c.host, auto) {
		if c.host, port, err = net.SplitHostPort(c.host); err != nil {
			return c, fmt.Errorf("%q is not HOST:PORT", decoded)
		}
	}
	if strings.EqualFold(c.host, auto) && (port == "" || port == "0") {
		c.host = ""
		return c, nil
	}
	if a, err := netip.ParseAddr(c.host); c.host == "" || strings.ContainsFunc(c.host, invalidInHost) ||
		(err == nil && a.IsUnspecified()) {
		return c, fmt.Errorf("clients can't connect to the host %q", c.host)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return c, fmt.Errorf("the port %q is not a number from 1 to 65535", port)
	}
	c.port = int32(n)
	return c, nil
}

// invalidInHost reports whether r is invalid in a host name. The host is sent to clients and appears in logs.
func invalidInHost(r rune) bool { return r <= ' ' || r == '/' || r == 0x7f || !unicode.IsPrint(r) }
