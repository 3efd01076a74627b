package quorum

// Heartbeat is what a broker regularly sends to the active controller. It isn't committed: it only extends the
// broker's session.
type Heartbeat struct {
	BrokerID    int32
	BrokerEpoch int64
	// Applied is the index of the last metadata entry that the broker has carried out.
	Applied uint64
	// Ready says that the broker can serve.
	Ready bool
	// WantDrain says that the broker is about to stop.
	WantDrain bool
	// Full says that the broker's disk has no room for what the broker leads.
	Full bool
	// HeardMillis is the age of the newest heartbeat that the controller has answered, -1 if there is none in this epoch.
	// It tells a controller whether its answers arrive.
	HeardMillis int64
	// Stalled is set while an operation on one of the broker's disks hangs. Older controllers ignore it.
	Stalled bool `json:",omitempty"`
}

// HeartbeatStatus says whether a heartbeat was accepted.
type HeartbeatStatus int8

const (
	// HeartbeatAccepted: the sender is registered with this epoch.
	HeartbeatAccepted HeartbeatStatus = iota
	// HeartbeatNotController: another node is the controller, or none is.
	HeartbeatNotController
	// HeartbeatUnknownBroker: no broker is registered with this id.
	HeartbeatUnknownBroker
	// HeartbeatStaleEpoch: the broker has registered again since.
	HeartbeatStaleEpoch
)

// HeartbeatAnswer is the active controller's answer.
type HeartbeatAnswer struct {
	Status HeartbeatStatus
	// Fenced says that the broker is fenced.
	Fenced bool
	// LeaseMillis is how long after the broker sent the heartbeat the controller gives nobody else what the broker leads
	// because of its silence; 0: no promise.
	LeaseMillis int64
	// MayStop tells a broker that wants to stop that it isn't needed any more.
	MayStop bool
	// Silent are the brokers that the controller misses, so that the next controller knows them at once.
	Silent []Silence
}

// Silence says how long nothing has been heard of a broker.
type Silence struct {
	BrokerID int32
	Millis   int64
	// BrokerEpoch identifies the registration that is meant. Older controllers omit it.
	BrokerEpoch int64 `json:",omitempty"`
}
