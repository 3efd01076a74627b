//go:build !linux

package testcontainers

import (
	"context"
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// awaitRead gives the peer time to read what was sent. Only Linux tells when it has.
func awaitRead(ctx context.Context, _ net.Conn) { wake.Sleep(ctx, 50*time.Millisecond) }
