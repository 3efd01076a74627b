package control

import (
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/control/incidents"
)

// notableDepartures omits the members that were simply closed. Most tests end that way, so those would open most
// reports. groups are the existing ones, with their lag.
func notableDepartures(found incidents.Summary, groups []Group,
	brokers []Broker) incidents.Counts[incidents.Departure] {
	lags := make(map[string]int64, len(groups))
	for _, g := range groups {
		lags[logger.Untrusted(g.ID)] = g.Lag // incidents have the names in this form
	}
	mayHaveLag := func(group string) bool {
		if lag, listed := lags[group]; listed {
			return lag != 0
		}
		g, _, _ := describeGroup(brokers, group)
		return g.State != dead
	}

	notable := found.Departures
	notable.Entries = slices.DeleteFunc(notable.Entries, func(e incidents.Counted[incidents.Departure]) bool {
		d := e.Incident
		leftByItself := d.RemovedFor == "" && !namesPollTimeout(d.ClientReason)
		return leftByItself && !mayHaveGotError(found.Errors, d.ClientID) && !mayHaveLag(d.Group)
	})
	return notable
}

// namesPollTimeout recognizes Java's "consumer poll timeout has expired." and the name of that setting.
func namesPollTimeout(reason string) bool {
	reason = strings.ToLower(reason)
	return strings.Contains(reason, "poll timeout") || strings.Contains(reason, "max.poll.interval")
}

func mayHaveGotError(all incidents.Counts[incidents.Error], clientID string) bool {
	return all.Unlisted > 0 || slices.ContainsFunc(all.Entries, func(e incidents.Counted[incidents.Error]) bool {
		return e.Incident.ClientID == clientID
	})
}
