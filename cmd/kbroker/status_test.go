package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/httpapi"
)

func TestStatus_says_in_ten_lines_what_is_wrong_and_what_to_do(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	type cluster = httpapi.ClusterStatus
	type broker = httpapi.BrokerStatus
	noController := httpapi.Problemf(httpapi.ProblemNoController, "there is no controller")
	missing := func(id int) httpapi.Problem {
		return httpapi.Problemf(httpapi.ProblemMissing, "broker %d is missing", id)
	}
	for want, change := range map[string]func(*broker, *cluster){
		"Healthy.":                      func(*broker, *cluster) {},
		"/data: 50% used, 2.0 GiB free": func(*broker, *cluster) {},
		"backup       3 hours ago (2029-12-31T21:00:00Z)": func(_ *broker, c *cluster) {
			c.LastBackup = now.Add(-3 * time.Hour)
		},
		"backup       none recorded": func(b *broker, _ *cluster) { b.Profile = "production" },
		"warning      broker 2 has deleted": func(b *broker, c *cluster) {
			c.Warnings = append([]string{"broker 2 has deleted"}, make([]string, 20)...)
		},
		"! broker 3 is missing": func(b *broker, c *cluster) {
			b.Ready, b.Waiting, b.WaitingKind = false, noController.Cause, noController.Kind
			c.AddProblems(missing(3), noController)
		},
		"up 3 days":                             func(*broker, *cluster) {},
		"shows 2 warnings":                      func(b *broker, _ *cluster) { b.Warnings = 2 },
		"partitions   ":                         func(b *broker, _ *cluster) { *b = broker{} }, // an older version
		"! /data is 95% full: add capacity":     func(b *broker, _ *cluster) { b.Capacities[0].FreeBytes = 200 << 20 },
		"! the data directory /data has failed": func(b *broker, _ *cluster) { b.Capacities[0].Failed = true },
		"2.0 GiB free, 25% of inodes used": func(b *broker, _ *cluster) {
			b.Capacities[0].TotalInodes, b.Capacities[0].FreeInodes = 1000, 750
		},
		"! /data has 0 of 1000 inodes left: delete topics": func(b *broker, _ *cluster) {
			b.Capacities[0].TotalInodes = 1000
		},
		"! the certificate of listener SSL expires in 3 days: replace": func(b *broker, _ *cluster) {
			b.Certificates[0].Ends = now.AddDate(0, 0, 3)
		},
		"! the certificate of listener SSL has expired": func(b *broker, _ *cluster) { b.Certificates[0].Ends = now },
		"warning      the new certificate of listener SSL, http was rejected, and the previous one is still in use: " +
			"wrong key\n": func(b *broker, c *cluster) {
			b.RejectedCertificates = []httpapi.RejectedCertificate{{Listener: "SSL", Reason: "wrong key"},
				{Listener: "http", Reason: "wrong key"}}
			c.Warnings = make([]string, 20)
		},
		"warning      clients that verify the certificate of listener SSL can't connect: why\n": func(b *broker, c *cluster) {
			b.Certificates[0].Unusable = "why"
			c.Warnings = make([]string, 20)
		},
		"! the broker is not ready, there is no controller: start": func(b *broker, _ *cluster) {
			b.Ready, b.Waiting, b.WaitingKind = false, noController.Cause, noController.Kind
		},
		"! the broker is not ready, slow: check the disk; see its log\n": func(b *broker, _ *cluster) {
			b.Ready, b.Waiting, b.WaitingKind = false, "slow", httpapi.ProblemStalledDisk
		},
		"! the broker is not ready, stalled without a kind: see its log\n": func(b *broker, _ *cluster) {
			b.Ready, b.Waiting = false, "stalled without a kind"
		},
		"! offline without a kind. To resolve this: wait\n! there is no controller\n": func(_ *broker, c *cluster) {
			c.Problems = []string{"offline without a kind. To resolve this: wait", "there is no controller"}
		},
		`! \x1b[2J: run kbroker cluster status`: func(_ *broker, c *cluster) {
			c.AddProblems(httpapi.Problemf("of-a-later-version", "\x1b[2J"))
		},
		"! there is no controller: start the other nodes": func(_ *broker, c *cluster) {
			for i := range 20 {
				c.AddProblems(missing(i))
			}
			c.AddProblems(noController)
		},
	} {
		t.Run(want, func(t *testing.T) {
			b, c := broker{Ready: true, Started: now.AddDate(0, 0, -3), Now: now, Listeners: []string{"SSL://:9092"},
				Capacities:   []httpapi.Capacity{{Name: "/data", TotalBytes: 4 << 30, FreeBytes: 2 << 30}},
				Certificates: []httpapi.Certificate{{Listener: "SSL", Ends: now.AddDate(1, 0, 0)}}}, wellCluster()
			change(&b, &c)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_ = json.NewEncoder(w).Encode(map[string]any{"/status": b, "/cluster": c}[r.URL.Path])
			}))
			defer server.Close()
			r := execute(t, nil, "status", server.Listener.Addr().String())
			if !strings.Contains(r.out, want) || (r.code == 1) != strings.HasPrefix(want, "!") ||
				strings.Count(r.out+r.errOut, "\n") > statusLines {
				t.Errorf("want %q in at most %d lines, and exit code 1 only for a problem; got exit code %d:\n%s%s",
					want, statusLines, r.code, r.out, r.errOut)
			}
		})
	}
}

func TestStatus_of_a_service_that_is_down_names_its_log(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	server.Close()
	installService(t, "", "KBROKER_HTTP="+server.Listener.Addr().String())
	if r := execute(t, nil, "status"); r.code != 1 || !strings.Contains(r.out, "journalctl -u kbroker") {
		t.Errorf("kbroker status: got %+v, want exit code 1 and the journalctl command", r)
	}
}
