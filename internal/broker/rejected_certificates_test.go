package broker_test

import (
	"crypto/x509"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestStatus_reports_a_rejected_certificate_without_paths_until_a_valid_one_is_loaded(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ca := testkit.NewCA("ca")
		caFile, _ := ca.Save(t, dir)
		issue := func() (certFile, keyFile string) {
			return testkit.Certify(ca, "broker", x509.Certificate{DNSNames: []string{"localhost"}}).Save(t, dir)
		}
		certFile, keyFile := issue()
		c, err := localcluster.Start(t.Context(), localcluster.Spec{Brokers: 3, InProcess: true, Flags: map[string][]string{
			"tls": {"true"}, "tls-cert": {certFile}, "tls-key": {keyFile},
			"internal-cert": {certFile}, "internal-cert-key": {keyFile}, "internal-ca": {caFile}}})
		testkit.Check(t, err)
		t.Cleanup(func() { testkit.Check(t, c.Close()) })
		rejectedAfterReload := func() (listeners []string) {
			time.Sleep(11 * time.Second)
			var status httpapi.BrokerStatus
			testkit.Check(t, json.Unmarshal([]byte(strings.TrimPrefix(get(t, c.Broker(1), "/status"), "200 ")), &status))
			for _, rejected := range status.RejectedCertificates {
				listeners = append(listeners, rejected.Listener)
				if !strings.Contains(rejected.Reason, "[file]") || strings.Contains(rejected.Reason, dir) {
					t.Errorf("reason of listener %s: got %q, want [file] instead of the path", rejected.Listener, rejected.Reason)
				}
			}
			return listeners
		}
		expect.Equal(t, "listeners that have rejected unchanged files", rejectedAfterReload(), nil)

		testkit.Check(t, os.Remove(keyFile))
		expect.Equal(t, "listeners that have rejected a missing key", rejectedAfterReload(), []string{"internal", "SSL"})

		issue()
		expect.Equal(t, "listeners that have rejected valid files", rejectedAfterReload(), nil)
	})
}

func TestStatus_reports_a_presented_certificate_that_clients_reject(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ca := testkit.NewCA("ca")
		caFile, _ := ca.Save(t, dir)
		issue := func(validFrom time.Time, usages ...x509.ExtKeyUsage) (certFile, keyFile string) {
			template := x509.Certificate{NotAfter: validFrom.AddDate(1, 0, 0), ExtKeyUsage: usages}
			return testkit.Certify(ca, "broker", template).Save(t, dir)
		}
		start := time.Now()
		certFile, keyFile := issue(start)
		c, err := localcluster.Start(t.Context(), localcluster.Spec{Brokers: 3, InProcess: true, Flags: map[string][]string{
			"tls": {"true"}, "tls-cert": {certFile}, "tls-key": {keyFile},
			"internal-cert": {certFile}, "internal-cert-key": {keyFile}, "internal-ca": {caFile}}})
		testkit.Check(t, err)
		t.Cleanup(func() { testkit.Check(t, c.Close()) })
		type reasons struct{ Internal, SSL string }
		reasonsAfterReload := func() reasons {
			time.Sleep(11 * time.Second)
			var status httpapi.BrokerStatus
			testkit.Check(t, json.Unmarshal([]byte(strings.TrimPrefix(get(t, c.Broker(1), "/status"), "200 ")), &status))
			return reasons{status.Certificates[0].Unusable, status.Certificates[1].Unusable}
		}
		expect.Equal(t, "reasons without an extended key usage", reasonsAfterReload(), reasons{})

		issue(start, x509.ExtKeyUsageClientAuth)
		expect.Equal(t, "reasons for a client certificate", reasonsAfterReload(),
			reasons{SSL: "its extended key usage excludes server authentication"})

		const early = "it is not valid before 2000-01-01T00:01:00Z"
		issue(start.Add(time.Minute), x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth)
		expect.Equal(t, "reasons before it is valid", reasonsAfterReload(), reasons{early, early})
		time.Sleep(time.Minute)
		expect.Equal(t, "reasons once it is valid", reasonsAfterReload(), reasons{})
	})
}
