package freeport

import (
	"net"
	"strconv"
	"testing"
)

func TestAddr_is_free_and_unique(t *testing.T) {
	seen := map[string]bool{}
	for range 200 {
		addr, err := Addr(t.Context(), "127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		if seen[addr] {
			t.Fatalf("%s was given twice", addr)
		}
		seen[addr] = true
		if _, port, _ := net.SplitHostPort(addr); len(port) != 5 || port > strconv.Itoa(last) {
			t.Fatalf("%s is where systems take ports by themselves", addr)
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
}

func TestWithOffset_reserves_the_blocks_of_both_ports(t *testing.T) {
	for _, offset := range []int{1000, -1147, 3*blockPorts - 1} {
		port, err := WithOffset(t.Context(), offset)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range []int{port, port + offset} {
			if !isFree(t.Context(), loopback(p)) || hold(t.Context(), p-(p-first)%blockPorts) {
				t.Errorf("offset %d: port %d is in use, or its block is not reserved", offset, p)
			}
		}
	}
}

func TestAddr_skips_ports_in_use_on_another_host_or_protocol(t *testing.T) {
	l, err := net.ListenPacket("udp", "127.0.0.1:0")
	if NoUDP(err) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if isFree(t.Context(), l.LocalAddr().String()) {
		t.Error("a port that packets come to counts as free")
	}
}
