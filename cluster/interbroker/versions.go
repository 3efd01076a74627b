package interbroker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchAPIVersions sends ApiVersions and stores the versions that the broker supports.
func (l *link) fetchAPIVersions(conn *Conn) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "kbroker", "broker"
	if err := conn.nc.SetReadDeadline(time.Now().Add(l.c.cfg.Timeout)); err != nil {
		return err
	}
	conn.Add(req)
	if err := conn.Flush(l.c.cfg.Timeout); err != nil {
		return err
	}
	body, err := conn.Next()
	if err != nil {
		return err
	}
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	// The ApiVersions response header has no tagged fields, so the byte that Next consumed as their count is the first
	// byte of the error code.
	if err := resp.ReadFrom(append([]byte{0}, body...)); err != nil {
		return fmt.Errorf("decoding the ApiVersions response: %w", err)
	}
	l.supportedVersions = map[int16]kmsg.ApiVersionsResponseApiKey{}
	for _, k := range resp.ApiKeys {
		l.supportedVersions[k.ApiKey] = k
	}
	return nil
}

// removeUnsupported removes and returns the unsent calls that the broker does not support. mu is held.
func (l *link) removeUnsupported() (rejected []call) {
	if l.supportedVersions == nil {
		return nil
	}
	left := l.calls[:l.written]
	for _, x := range l.calls[l.written:] {
		version := x.request.GetVersion()
		if k, ok := l.supportedVersions[x.request.Key()]; ok && version >= k.MinVersion && version <= k.MaxVersion {
			left = append(left, x)
		} else {
			rejected = append(rejected, x)
		}
	}
	clear(l.calls[len(left):])
	l.calls = left
	return rejected
}
