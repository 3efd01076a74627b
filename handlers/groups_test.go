package handlers

import (
	"fmt"
	"net"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestGroupCaller_addresses_are_written_as_in_Java(t *testing.T) {
	for given, want := range map[string]string{
		"127.0.0.1:9":          "127.0.0.1",
		"[::1]:9":              "0:0:0:0:0:0:0:1",
		"[::ffff:10.0.0.1]:9":  "10.0.0.1",
		"[fe80::1:ab%eth0]:9":  "fe80:0:0:0:0:0:1:ab%eth0",
		"[2001:db8::ff00:1]:9": "2001:db8:0:0:0:0:ff00:1",
	} {
		addr, err := net.ResolveTCPAddr("tcp", given)
		testkit.Check(t, err)
		expect.Equal(t, "javaAddress of "+given, javaAddress(addr), want)
	}
}

func TestFindCoordinator_a_share_key_has_a_group_a_topic_ID_and_a_partition(t *testing.T) {
	const id = "p6d2k39WTdanNPIes1m_IA"
	for key, want := range map[string]bool{
		"g:" + id + ":0": true, "a:b:" + id + ":12": true,
		"g": false, "g:" + id: false, ":" + id + ":0": false, "g:" + id + ":x": false, "g:" + id + ":-1": true,
		"g:short:0": false, "": false,
	} {
		expect.Equal(t, fmt.Sprintf("isShareKey(%q)", key), isShareKey(key), want)
	}
}
