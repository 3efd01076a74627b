package execrun

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Member is the side of "kbroker for-tests".
type Member struct {
	Grant
	conn net.Conn
}

// Join tells a run that tests are about to start a broker with these flags.
func Join(ctx context.Context, invitation string, flags Flags) (*Member, error) {
	return join(ctx, invitation, request{Flags: flags})
}

// Borrow is like Join, and asks for the run's broker instead.
func Borrow(ctx context.Context, invitation string, flags Flags) (*Member, error) {
	return join(ctx, invitation, request{Flags: flags, Borrow: true})
}

func join(ctx context.Context, invitation string, req request) (*Member, error) {
	secret, address, _ := strings.Cut(invitation, "@")
	req.Secret = secret
	conn, err := (&net.Dialer{Timeout: exchangeTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}

	m := &Member{conn: conn}
	_ = conn.SetDeadline(time.Now().Add(exchangeTimeout)) // if the connection is broken, the exchange fails too
	if err = json.NewEncoder(conn).Encode(req); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessageBytes)).Decode(&m.Grant)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("no response from %s: %w", address, err)
	}
	return m, nil
}

// Leave reports the findings of the member's own broker. It returns when the run has taken its broker back, so that the
// next member can borrow it.
func (m *Member) Leave(findings Findings) {
	defer m.conn.Close()

	// These calls fail only if the run has ended.
	_ = m.conn.SetDeadline(time.Now().Add(farewellTimeout))
	_ = json.NewEncoder(m.conn).Encode(findings)
	_, _ = io.Copy(io.Discard, m.conn)
}
