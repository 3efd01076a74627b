package metadata

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// ParseHostRange parses the CIDR host of an ACL, ADDRESS/BITS. As in Kafka (CidrUtils), the address may have host bits
// set and may contain leading zeros. The error messages match Kafka's.
func ParseHostRange(s string) (netip.Prefix, error) {
	address, length, _ := strings.Cut(s, "/")
	if strings.Contains(s, ":") {
		return parseIPv6Range(s, address, length)
	}
	var octets [4]byte
	numbers := append(strings.Split(address, "."), length)
	if len(numbers) != len(octets)+1 || len(length) > 2 {
		return netip.Prefix{}, fmt.Errorf("Could not parse [%s]", s)
	}
	bits, tooBig := 0, error(nil)
	for i, number := range numbers {
		n, err := strconv.ParseUint(number, 10, 16)
		if err != nil || len(number) > 3 {
			return netip.Prefix{}, fmt.Errorf("Could not parse [%s]", s)
		}
		most := uint64(255)
		if i == len(octets) {
			most, bits = 32, int(n)
		} else {
			octets[i] = byte(n)
		}
		if n > most && tooBig == nil {
			tooBig = fmt.Errorf("Value [%d] not in range [0,%d]", n, most)
		}
	}
	if tooBig != nil {
		return netip.Prefix{}, tooBig
	}
	return netip.PrefixFrom(netip.AddrFrom4(octets), bits).Masked(), nil
}

func parseIPv6Range(s, address, length string) (netip.Prefix, error) {
	const most = 128
	bits, err := strconv.Atoi(length)
	switch {
	case err != nil && !errors.Is(err, strconv.ErrRange):
		return netip.Prefix{}, fmt.Errorf("Could not parse [%s] - invalid prefix length", s)
	case err != nil || bits < 0 || bits > most:
		return netip.Prefix{}, fmt.Errorf("Could not parse [%s] - prefix length must be between 0 and %d", s, most)
	}
	a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(address, "["), "]"))
	switch {
	case err != nil:
		return netip.Prefix{}, fmt.Errorf("Could not parse [%s]", address)
	case a.Is4() || a.Is4In6():
		return netip.Prefix{}, fmt.Errorf("Could not parse [%s] - not an IPv6 address", address)
	}
	return netip.PrefixFrom(a.WithZone(""), bits).Masked(), nil
}
