package main

import (
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
)

// delayProxy forwards TCP and UDP from each FRONT address to its BACKEND with a delay, until the process is killed.
func delayProxy(args []string) (any, error) {
	fs := flag.NewFlagSet("delay", flag.ExitOnError)
	roundTrip := fs.Duration("round-trip", 2*time.Millisecond, "delay of both directions together")
	fs.Parse(args)

	network := netproxy.New()
	network.SetBoth("caller", "backend", netproxy.Rule{Delay: *roundTrip / 2})
	for _, pair := range fs.Args() {
		addr, backend, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fmt.Errorf("%q must have the form FRONT=BACKEND", pair)
		}
		front, err := network.Front(addr, "backend", backend, "caller")
		if err != nil {
			return nil, err
		}
		if err := front.Packets(); err != nil {
			return nil, err
		}
	}
	select {}
}
