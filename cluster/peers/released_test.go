package peers

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/hex"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestReleased_hello_and_its_response_keep_their_form(t *testing.T) {
	h := hello{Version: version, Service: kafka, From: 2, To: 1, Instance: 0x0102030405060708,
		Directory: [16]byte{1, 2, 3, 15: 16}, ClusterID: "Iw2J32raRq2ikuLUUQ_oag"}
	got, err := readHello(bytes.NewReader(released.Form(t, "hello.bin", h.append())))
	testkit.Check(t, err)
	released.Same(t, "hello.bin", got, h)
	released.Filled(t, h)

	a := helloResponse{Status: duplicateNodeID, Node: 1, Instance: 0x1112131415161718, Directory: [16]byte{1, 2, 4,
		15: 16},
		Text: "another broker is node 2"}
	told, err := readHelloResponse(bytes.NewReader(released.Form(t, "answer.bin", a.append())))
	testkit.Check(t, err)
	released.Same(t, "answer.bin", told, a)
	released.Filled(t, a)
}

func TestReleased_frames_keep_their_form(t *testing.T) {
	for name, f := range map[string]frame{
		"frame-message.bin": messageFrame([]byte("a message")), "frame-request.bin": requestFrame(7, 2000,
			[]byte("a request")), "frame-answer.bin": responseFrame(7, []byte("an answer")),
	} {
		var b bytes.Buffer
		w := bufio.NewWriter(&b)
		testkit.Check(t, f.write(w))
		w.Flush()
		got, err := readFrame(bytes.NewReader(released.Form(t, name, b.Bytes())), maxControlMessage)
		testkit.Check(t, err)
		released.Same(t, name, string(got), string(f.head[4:f.n])+string(f.body))
	}
}

// Brokers of all versions have to derive the same CA from a cluster key, and use the same name for the protocol.
func TestReleased_a_cluster_key_yields_the_same_CA_and_protocol_name(t *testing.T) {
	certificate, roots, err := issueCertificate([]byte("a cluster key of enough bytes, for tests only"))
	testkit.Check(t, err)
	leaf, err := x509.ParseCertificate(certificate.Certificate[0])
	testkit.Check(t, err)
	chains, err := leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	testkit.Check(t, err)
	ca := chains[0][1]
	released.Form(t, "credentials.txt",
		[]byte(mutualTLS(certificate, roots).client.NextProtos[0]+"\n"+ca.Subject.CommonName+"\n"+
			hex.EncodeToString(ca.PublicKey.(ed25519.PublicKey))+"\n"))
}
