package quorum

// Heartbeat is the periodic request from a broker to the active controller. It isn't written to the metadata log: it
// only extends the broker's session.
type Heartbeat struct {
	BrokerID    int32
	BrokerEpoch int64
	// Applied is the index of the last metadata entry that the broker has applied.
	Applied uint64
	// Ready is set once the broker can serve clients.
	Ready bool
	// WantDrain requests a controlled shutdown.
	WantDrain bool
	// Full is set while the broker's disk has no space for the partitions that it leads.
	Full bool
	// HeardMillis is how long ago the broker sent its most recent heartbeat that got a response. It is -1 if no heartbeat
	// has had a response in this broker epoch. The controller uses it to detect that its responses are being lost.
	HeardMillis int64
	// Stalled is set while an operation on one of the broker's disks hangs. Older controllers ignore it.
	Stalled bool `json:",omitempty"`
	// ReportsLogs is set by brokers that send metadata.ReportLogs, which older brokers don't.
	ReportsLogs bool `json:"ReportsLogs,omitempty"`
	// VotePolicy says whether votes may move when brokers stop. Older brokers omit it, and older controllers ignore it.
	VotePolicy VotePolicy `json:"VotePolicy,omitempty"`
	// DelaysLeadership is set while the broker's LeadershipDelay applies. Older controllers ignore it.
	DelaysLeadership bool `json:"DelaysLeadership,omitempty"`
}

// HeartbeatStatus is the outcome of a heartbeat.
type HeartbeatStatus int8

const (
	// HeartbeatAccepted means that the sender is registered with this epoch.
	HeartbeatAccepted HeartbeatStatus = iota
	// HeartbeatNotController means that the receiver isn't the active controller.
	HeartbeatNotController
	// HeartbeatUnknownBroker means that no broker is registered with this ID.
	HeartbeatUnknownBroker
	// HeartbeatStaleEpoch means that the broker has since registered with a newer epoch.
	HeartbeatStaleEpoch
)

// HeartbeatResponse is the active controller's response to a Heartbeat.
type HeartbeatResponse struct {
	Status HeartbeatStatus
	// Fenced is set if the broker is fenced.
	Fenced bool
	// LeaseMillis is how long the broker's session is guaranteed to last, counted from when the heartbeat was sent. 0
	// means no lease.
	LeaseMillis int64
	// MayStop is set when a controlled shutdown is complete.
	MayStop bool
	// Overdue lists the brokers whose heartbeats are overdue, so that the next controller doesn't restart their session
	// timers.
	Overdue []OverdueBroker `json:"Silent"`
}

// OverdueBroker describes a broker whose heartbeats are overdue, with the time since its last heartbeat.
type OverdueBroker struct {
	BrokerID int32
	Millis   int64
	// BrokerEpoch identifies the broker's registration. Older controllers omit it.
	BrokerEpoch int64 `json:",omitempty"`
}
