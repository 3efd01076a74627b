//go:build !linux

package listen

import "net/netip"

func chooseCongestionControl(uintptr, netip.Addr) {}
