package peers

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

// service identifies the protocol that a connection carries.
type service byte

// The services of the internal port.
const (
	raft    service = 1
	control service = 2
	kafka   service = 3
	probe   service = 4
)

func (s service) String() string {
	switch s {
	case raft:
		return "Raft"
	case control:
		return "Control"
	case kafka:
		return "Kafka"
	case probe:
		return "probe"
	default:
		return fmt.Sprintf("service %d", byte(s))
	}
}

// status is the outcome of a hello.
type status byte

const (
	accepted        status = 0
	wrongVersion    status = 1
	wrongCluster    status = 2
	wrongNode       status = 3 // the receiver isn't the node that the dialer expected
	duplicateNodeID status = 4 // another process has the dialer's node ID
	sameProcess     status = 5 // the dialer has reached itself
	notReady        status = 6 // the service isn't available yet, or no longer
	tooMany         status = 7
	badHello        status = 8
)

const (
	magic       = "KBPR"
	version     = 1
	prefixBytes = 8
)

// hello is the first message of a dialer.
type hello struct {
	Version   uint16
	Service   service
	From, To  int32
	Instance  uint64
	Directory [16]byte
	ClusterID string
}

// helloResponse is the response to a hello.
type helloResponse struct {
	Status    status
	Node      int32
	Instance  uint64
	Directory [16]byte
	Text      string
}

var (
	errNoMagic = errors.New("the peer does not use kbroker's inter-broker protocol")
	errHello   = errors.New("the peer sent a malformed handshake message")
	errVersion = errors.New("the peer uses a different version of the inter-broker protocol")
)

func withPrefix(body []byte) []byte {
	b := make([]byte, 0, prefixBytes+len(body))
	b = append(b, magic...)
	b = binary.BigEndian.AppendUint16(b, version)
	b = binary.BigEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...)
}

// readPrefixed reads a hello or a hello response, without reading past its end.
func readPrefixed(r io.Reader) (v uint16, body []byte, err error) {
	var prefix [prefixBytes]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return 0, nil, err
	}
	if string(prefix[:4]) != magic {
		return 0, nil, errNoMagic
	}
	n := int(binary.BigEndian.Uint16(prefix[6:]))
	if n > maxHelloBytes {
		return 0, nil, errHello
	}
	body = make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return 0, nil, err
	}
	return binary.BigEndian.Uint16(prefix[4:]), body, nil
}

func (h hello) append() []byte {
	b := []byte{byte(h.Service)}
	b = binary.BigEndian.AppendUint32(b, uint32(h.From))
	b = binary.BigEndian.AppendUint32(b, uint32(h.To))
	b = binary.BigEndian.AppendUint64(b, h.Instance)
	b = append(b, h.Directory[:]...)
	b = append(b, byte(len(h.ClusterID)))
	return withPrefix(append(b, h.ClusterID...))
}

// readHello reads a hello. If the error is errVersion, only Version is set.
func readHello(r io.Reader) (hello, error) {
	const fixed = 1 + 4 + 4 + 8 + 16 + 1
	v, b, err := readPrefixed(r)
	if err != nil {
		return hello{}, err
	}
	if v != version {
		return hello{Version: v}, errVersion
	}
	if len(b) < fixed || len(b) != fixed+int(b[fixed-1]) {
		return hello{}, errHello
	}
	h := hello{
		Version: v, Service: service(b[0]), From: int32(binary.BigEndian.Uint32(b[1:])),
		To:       int32(binary.BigEndian.Uint32(b[5:])),
		Instance: binary.BigEndian.Uint64(b[9:]), Directory: [16]byte(b[17:]), ClusterID: string(b[fixed:]),
	}
	if h.Service < raft || h.Service > probe || h.From < -1 || h.To < -1 || h.Instance == 0 || !printable(h.ClusterID) {
		return hello{}, errHello
	}
	if h.From < 0 && (h.Service == raft || h.Service == kafka) {
		return hello{}, errHello // these services require a node ID
	}
	return h, nil
}

func (a helloResponse) append() []byte {
	b := []byte{byte(a.Status)}
	b = binary.BigEndian.AppendUint32(b, uint32(a.Node))
	b = binary.BigEndian.AppendUint64(b, a.Instance)
	b = append(b, a.Directory[:]...)
	text := a.Text
	for len(text) > maxText {
		text = text[:maxText]
		for !utf8.ValidString(text) {
			text = text[:len(text)-1]
		}
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(text)))
	return withPrefix(append(b, text...))
}

func readHelloResponse(r io.Reader) (helloResponse, error) {
	const fixed = 1 + 4 + 8 + 16 + 2
	v, b, err := readPrefixed(r)
	if err != nil {
		return helloResponse{}, err
	}
	if v != version {
		return helloResponse{}, errVersion
	}
	if len(b) < fixed || len(b) != fixed+int(binary.BigEndian.Uint16(b[fixed-2:])) {
		return helloResponse{}, errHello
	}
	a := helloResponse{Status: status(b[0]), Node: int32(binary.BigEndian.Uint32(b[1:])),
		Instance: binary.BigEndian.Uint64(b[5:]), Directory: [16]byte(b[13:]), Text: string(b[fixed:])}
	if a.Status > badHello || a.Node < -1 || a.Instance == 0 || !printable(a.Text) {
		return helloResponse{}, errHello
	}
	return a, nil
}

// printable reports whether untrusted text can be shown in one line.
func printable(s string) bool {
	for _, r := range s {
		if r < ' ' || r == 0x7f || r == utf8.RuneError {
			return false
		}
	}
	return true
}
