package handlers

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// internalTopicTimeout is the timeout for creating a coordinator's topic.
const internalTopicTimeout = 10 * time.Second

// describableGroups splits groups into those that the client may describe and the others.
func (h *Handlers) describableGroups(r *wire.Request, groups []string) (allowed, rejected []string) {
	return permitted(h, groups, func(g *string) bool { return h.mayGroup(r, kmsg.ACLOperationDescribe, *g) })
}

// groupOperations returns the authorized operations of a group.
func (h *Handlers) groupOperations(r *wire.Request, group string) int32 {
	all := int32(3400) // Read, Delete, Describe, DescribeConfigs, AlterConfigs
	if h.release(r) < config.Kafka40 {
		all = 328 // in older releases, groups had no configs
	}
	return h.operations(r, kmsg.ACLResourceTypeGroup, group, all)
}

// groupCaller returns the client identity that the group coordinator stores for each member.
func groupCaller(r *wire.Request) GroupCaller {
	return GroupCaller{ClientID: r.ClientID, ClientHost: "/" + javaAddress(r.Conn.RemoteAddr())}
}

// javaAddress formats an address as Java does: IPv6 as eight groups without leading zeros.
func javaAddress(a net.Addr) string {
	addrPort, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return a.String()
	}
	addr := addrPort.Addr().Unmap()
	if addr.Is4() {
		return addr.String()
	}
	b := addr.As16()
	groups := make([]string, 8)
	for i := range groups {
		groups[i] = strconv.FormatUint(uint64(b[2*i])<<8|uint64(b[2*i+1]), 16)
	}
	if zone := addr.Zone(); zone != "" {
		return strings.Join(groups, ":") + "%" + zone
	}
	return strings.Join(groups, ":")
}
