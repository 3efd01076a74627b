package metadata

import (
	"encoding/hex"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestUnregisterBroker_never_bars_a_broker_that_has_replicas(t *testing.T) {
	broker, on := BrokerInfo{ID: 9, Directory: DirectoryID{91}}, []int32{9}
	img, _ := mustApply(t, adminImage(t, 3), BrokerRecord{broker}, TopicRecord{Name: "hidden", ID: TopicID{77}},
		PartitionRecord{TopicID: TopicID{77}, PartitionInfo: PartitionInfo{Replicas: on, ISR: on, Leader: 9}},
		ConfigRecord{ConfigResource{Type: ResourceBroker, Name: "9"}, cordonedLogDirs, new("*")})
	if _, err := (UnregisterBroker{BrokerID: 9}).Decide(img, adminEnv()); err == nil {
		t.Error("unregistering a running broker that has replicas: got no error, want one")
	}

	img = applyDecision(t, applyDecision(t, img, FenceBroker{BrokerID: 9}), UnregisterBroker{BrokerID: 9})
	expect.Equal(t, "fenced broker after UnregisterBroker", img.Broker(9), nil)
	expect.Equal(t, "hasDecommissioned for a broker with replicas", img.hasDecommissioned(9), false)

	img, _ = mustApply(t, img, ConfigRecord{decommissionedBrokers, "9", new(hex.EncodeToString(broker.Directory[:]))})
	_, err := RegisterBroker{Broker: broker}.Decide(img, adminEnv())
	expect.ErrorIs(t, "registration of a broker with replicas that an older controller has decommissioned", err, nil)
}
