// Package freeport finds free ports for programs that must know their port before they start, such as test brokers that
// list each other's addresses, or a broker that restarts on the same address.
//
// The ports are below the ephemeral port range, so the system never assigns one to another program before its owner
// listens on it, or while its owner is stopped.
package freeport

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// The range of ports. It is above the ports of well-known services and below the ports on which tests start other
// servers. Linux assigns ports automatically from 32768, other systems from 49152.
const (
	first = 10240
	last  = 23999
)

// blockPorts is the number of ports that a process reserves at a time. The process listens on the first port for as
// long as it runs, and hands out the others, so two processes never choose the same port.
const blockPorts = 32

// attempts is how many blocks are tried.
const attempts = 200

var (
	mu sync.Mutex
	// left holds the ports of this process's last block that haven't been handed out yet.
	left []int
	// reserved holds the listeners that reserve this process's blocks.
	reserved []net.Listener
)

// Addr returns an address on host whose port is free for both TCP and UDP, on host and on the other hosts. No port is
// handed out twice, even across processes.
func Addr(ctx context.Context, host string, others ...string) (string, error) {
	mu.Lock()
	defer mu.Unlock()
	for range attempts {
		if len(left) == 0 {
			reserve(ctx)
		}
		for len(left) > 0 {
			port := left[0]
			left = left[1:]
			free := true
			for _, h := range append([]string{host}, others...) {
				free = free && isFree(ctx, net.JoinHostPort(h, strconv.Itoa(port)))
			}
			if free {
				return net.JoinHostPort(host, strconv.Itoa(port)), nil
			}
		}
	}
	return "", errors.New("no free port was found")
}

// WithOffset returns a port on 127.0.0.1 for a program that derives a second port from it by adding offset. Neither
// port is handed out again.
func WithOffset(ctx context.Context, offset int) (int, error) {
	mu.Lock()
	defer mu.Unlock()
	for range attempts {
		block := randomBlock()
		port := block + 1
		if (port+offset-first)%blockPorts == 0 { // the port that reserves a block
			port++
		}
		second := port + offset
		if second < first || second > last || !isFree(ctx, loopback(port)) || !isFree(ctx, loopback(second)) {
			continue
		}
		if hold(ctx, block) && hold(ctx, second-(second-first)%blockPorts) {
			return port, nil
		}
	}
	return 0, errors.New("no free pair of ports was found")
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func randomBlock() int { return first + blockPorts*rand.IntN((last-first+1)/blockPorts) }

// hold tries to reserve the block that starts at a port.
func hold(ctx context.Context, block int) bool {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", loopback(block))
	if err == nil {
		reserved = append(reserved, l)
	}
	return err == nil
}

// reserve tries to reserve a block of ports to hand out.
func reserve(ctx context.Context) {
	block := randomBlock()
	if !hold(ctx, block) {
		return
	}
	for port := block + 1; port < block+blockPorts; port++ {
		left = append(left, port)
	}
}

func isFree(ctx context.Context, addr string) bool {
	var config net.ListenConfig
	tcp, err := config.Listen(ctx, "tcp", addr)
	if closed(tcp, err) != nil {
		return false
	}
	udp, err := config.ListenPacket(ctx, "udp", addr)
	return NoUDP(err) || closed(udp, err) == nil
}

// NoUDP reports whether err means that no UDP socket can be opened at all. That is so under Wine 10, which lacks an
// option that Go sets on every one.
func NoUDP(err error) bool {
	const wsaEOpNotSupp = syscall.Errno(10045)
	return errors.Is(err, wsaEOpNotSupp)
}

func closed(c io.Closer, err error) error {
	if err != nil {
		return err
	}
	return c.Close()
}
