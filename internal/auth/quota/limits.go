package quota

import (
	"github.com/kbroker/kbroker/cluster/metadata"
)

// Kind is what a quota limits.
type Kind uint8

const (
	// Produced are the bytes of produce requests.
	Produced Kind = iota
	// Fetched are the bytes of responses with records.
	Fetched
	// Time is the time that requests take, in percent of one thread.
	Time
	// Mutations are partitions that are created or deleted.
	Mutations
	// Connections are new connections of an address.
	Connections
	kinds
)

var quotaNames = [kinds]string{metadata.ProducerByteRate, metadata.ConsumerByteRate, metadata.RequestPercentage,
	metadata.ControllerMutationRate, metadata.ConnectionCreationRate}

// Client is whose use is counted.
type Client struct {
	User, ID string
	// Address applies only to Connections.
	Address string
}

// scope is a kind of entity that can have quotas. The smallest one of which a client has a quota holds.
type scope uint8

const (
	ofUserAndID scope = iota
	ofUserAndAnyID
	ofUser
	ofAnyUserAndID
	ofAnyUserAndAnyID
	ofAnyUser
	ofID
	ofAnyID
	ofAddress
	ofAnyAddress
	scopes
)

// sharers defines which clients share a quota of each scope: what is true is what they have in common.
var sharers = [scopes]struct{ user, id, address bool }{
	ofUserAndID: {user: true, id: true}, ofUserAndAnyID: {user: true, id: true}, ofUser: {user: true},
	ofAnyUserAndID: {user: true, id: true}, ofAnyUserAndAnyID: {user: true, id: true}, ofAnyUser: {user: true},
	ofID: {id: true}, ofAnyID: {id: true}, ofAddress: {address: true}, ofAnyAddress: {address: true},
}

// named defines which names an entity of each scope has.
var named = [scopes]struct{ user, id, address bool }{
	ofUserAndID: {user: true, id: true}, ofUserAndAnyID: {user: true}, ofUser: {user: true}, ofAnyUserAndID: {id: true},
	ofID: {id: true}, ofAddress: {address: true},
}

func only(c Client, names struct{ user, id, address bool }) Client {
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

// limits are the quotas of one kind.
type limits struct {
	perSecond [scopes]map[Client]float64
	entities  int
}

// find returns the quota that applies to a client, and which clients share it.
func (l *limits) find(c Client) (perSecond float64, together Client, ok bool) {
	for s := range scopes {
		if of := l.perSecond[s]; len(of) > 0 {
			if v, found := of[only(c, named[s])]; found {
				return v, only(c, sharers[s]), true
			}
		}
	}
	return 0, together, false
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
		return pick(e.IP, ofAddress, ofAnyAddress)
	case !e.User.Given:
		return pick(e.ClientID, ofID, ofAnyID)
	case !e.ClientID.Given:
		return pick(e.User, ofUser, ofAnyUser)
	case e.User.Name != "":
		return pick(e.ClientID, ofUserAndID, ofUserAndAnyID)
	}
	return pick(e.ClientID, ofAnyUserAndID, ofAnyUserAndAnyID)
}
