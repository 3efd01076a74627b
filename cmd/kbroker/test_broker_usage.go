package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/control"
)

// apiUsage records what tests have done through the control API and the schema registry. Unlike the broker's own state,
// it outlasts resets, and includes the clusters that the tests have started.
type apiUsage struct {
	requested atomic.Bool
	// scenarioTookEffect is set once a test has finished a scenario that took effect.
	scenarioTookEffect atomic.Bool
}

// observe is the middleware for broker.Deps.WrapAPI.
func (u *apiUsage) observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u.requested.Store(true)
		if !strings.HasSuffix(r.URL.Path, "/scenarios/finish") {
			next.ServeHTTP(w, r)
			return
		}

		response := &copiedResponse{ResponseWriter: w}
		next.ServeHTTP(response, r)
		var outcome control.TestOutcome
		hasScenario := json.Unmarshal(response.body.Bytes(), &outcome) == nil && outcome.Scenario != nil
		if hasScenario && outcome.Scenario.TookEffect {
			u.scenarioTookEffect.Store(true)
		}
	})
}

// copiedResponse keeps a copy of the body that it writes.
type copiedResponse struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (c *copiedResponse) Write(p []byte) (int, error) {
	c.body.Write(p)
	return c.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController reach the connection.
func (c *copiedResponse) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// apiUsage implements execBrokers.
func (s *testSetup) apiUsage() *apiUsage { return &s.usage }

// wasUsed reports whether a client has connected, or has called the control API or the schema registry.
func wasUsed(b execBrokers) bool { return b.AcceptedConnections() > 0 || b.apiUsage().requested.Load() }
