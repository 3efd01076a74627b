package cluster

import "github.com/kbroker/kbroker/cluster/metadata"

// releasedCordonCalls are the forms that format version 11 adds for cordoning directories by path.
func releasedCordonCalls() []releasedCall {
	register := metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: 2},
		DataDirs: metadata.DataDirs{Paths: []string{"/a", "/b"}, Cordoned: []string{"/a"}}}
	return []releasedCall{{"RegisterBroker-dirs", callOperation, register, metadata.BrokerRegistration{Epoch: 31}}}
}
