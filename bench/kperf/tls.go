package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// overTLS is the flag -tls of the commands that measure brokers.
var overTLS bool

// anyServer skips certificate verification, which is acceptable because kperf sends no secrets.
var anyServer = &tls.Config{InsecureSkipVerify: true}

// connect opens a connection, with TLS if -tls is set.
func connect(addr string) (net.Conn, error) {
	d := &net.Dialer{Timeout: 5 * time.Second}
	if overTLS {
		return tls.DialWithDialer(d, "tcp", addr, anyServer)
	}
	return d.Dial("tcp", addr)
}

// clientOf returns a franz-go client for the brokers.
func clientOf(seeds []string) (*kgo.Client, error) {
	options := []kgo.Opt{kgo.SeedBrokers(seeds...)}
	if overTLS {
		options = append(options, kgo.DialTLSConfig(anyServer))
	}
	return kgo.NewClient(options...)
}

// encryptedFloor wraps a listener with TLS, using a self-signed certificate.
func encryptedFloor(l net.Listener) (net.Listener, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "floor"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return tls.NewListener(l, &tls.Config{DynamicRecordSizingDisabled: true, // full-size TLS records, like a broker
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}), nil
}
