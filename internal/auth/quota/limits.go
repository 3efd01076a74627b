package quota

import (
	"github.com/kbroker/kbroker/cluster/metadata"
)

// Kind is a quota type.
type Kind uint8

const (
	// Produced is producer_byte_rate: the bytes of produce requests.
	Produced Kind = iota
	// Fetched is consumer_byte_rate: the bytes of fetch responses.
	Fetched
	// Time is request_percentage: the request processing time, in percent of one thread.
	Time
	// Mutations is controller_mutation_rate: the partitions that are created or deleted.
	Mutations
	// Connections is connection_creation_rate: the new connections from an IP address.
	Connections
	kinds
)

var quotaNames = [kinds]string{metadata.ProducerByteRate, metadata.ConsumerByteRate, metadata.RequestPercentage,
	metadata.ControllerMutationRate, metadata.ConnectionCreationRate}

// Client identifies the client whose usage is recorded.
type Client struct {
	User, ID string
	// Address applies only to Connections.
	Address string
}

// scope is a type of quota entity. Scopes are in order of precedence: the first one with a quota for a client applies.
type scope uint8

const (
	ofUserAndID scope = iota
	ofUserAndDefaultID
	ofUser
	ofDefaultUserAndID
	ofDefaultUserAndDefaultID
	ofDefaultUser
	ofID
	ofDefaultID
	ofAddress
	ofDefaultAddress
	scopes
)

// sharedBy defines, for each scope, the fields that clients must have in common to share a quota.
var sharedBy = [scopes]struct{ user, id, address bool }{
	ofUserAndID: {user: true, id: true}, ofUserAndDefaultID: {user: true, id: true}, ofUser: {user: true},
	ofDefaultUserAndID: {user: true, id: true}, ofDefaultUserAndDefaultID: {user: true, id: true},
	ofDefaultUser: {user: true},
	ofID:          {id: true}, ofDefaultID: {id: true}, ofAddress: {address: true}, ofDefaultAddress: {address: true},
}

// entityFields defines, for each scope, the fields of Client that are the key of a configured quota. A <default> user,
// client ID or address is not part of the key.
var entityFields = [scopes]struct{ user, id, address bool }{
	ofUserAndID: {user: true, id: true}, ofUserAndDefaultID: {user: true}, ofUser: {user: true},
	ofDefaultUserAndID: {id: true}, ofID: {id: true}, ofAddress: {address: true},
}

func project(c Client, names struct{ user, id, address bool }) Client {
	if !names.user {
		c.User = ""
	}
	if !names.id {
		c.ID = ""
	}
	if !names.address {
		c.Address = ""
	}
	return c
}

// limits holds the configured quotas of one type.
type limits struct {
	perSecond [scopes]map[Client]float64
	entities  int
}

// find returns the quota that applies to a client, and the key under which clients that share it are tracked.
func (l *limits) find(c Client) (perSecond float64, key Client, ok bool) {
	for s := range scopes {
		if of := l.perSecond[s]; len(of) > 0 {
			if v, found := of[project(c, entityFields[s])]; found {
				return v, project(c, sharedBy[s]), true
			}
		}
	}
	return 0, key, false
}

func (l *limits) set(s scope, c Client, perSecond float64, given bool) {
	of := l.perSecond[s]
	l.entities -= len(of)
	if given {
		if of == nil {
			of = map[Client]float64{}
			l.perSecond[s] = of
		}
		of[c] = perSecond
	} else {
		delete(of, c)
	}
	l.entities += len(of)
}

func scopeOf(e metadata.QuotaEntity) scope {
	pick := func(p metadata.QuotaPart, one, each scope) scope {
		if p.Name != "" {
			return one
		}
		return each
	}
	switch {
	case e.IP.Given:
		return pick(e.IP, ofAddress, ofDefaultAddress)
	case !e.User.Given:
		return pick(e.ClientID, ofID, ofDefaultID)
	case !e.ClientID.Given:
		return pick(e.User, ofUser, ofDefaultUser)
	case e.User.Name != "":
		return pick(e.ClientID, ofUserAndID, ofUserAndDefaultID)
	}
	return pick(e.ClientID, ofDefaultUserAndID, ofDefaultUserAndDefaultID)
}
