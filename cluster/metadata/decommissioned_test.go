package metadata

import (
	"encoding/hex"
	"testing"
)

func TestUnregisterBroker_never_bars_a_broker_that_has_replicas(t *testing.T) {
	broker, on := BrokerInfo{ID: 9, Directory: TopicID{91}}, []int32{9}
	img, _ := mustApply(t, adminImage(t, 3), BrokerRecord{broker}, TopicRecord{Name: "hidden", ID: TopicID{77}},
		PartitionRecord{TopicID: TopicID{77}, PartitionInfo: PartitionInfo{Replicas: on, ISR: on, Leader: 9}},
		ConfigRecord{ConfigResource{Type: ResourceBroker, Name: "9"}, cordonedLogDirs, new("*")})
	if _, err := (UnregisterBroker{BrokerID: 9}).Decide(img, adminEnv()); err == nil {
		t.Error("a running broker was unregistered with its replicas")
	}

	img = applyDecision(t, applyDecision(t, img, FenceBroker{BrokerID: 9}), UnregisterBroker{BrokerID: 9})
	if img.Broker(9) != nil || img.hasDecommissioned(9) {
		t.Error("a fenced broker is still registered, or was decommissioned")
	}

	img, _ = mustApply(t, img, ConfigRecord{decommissionedBrokers, "9", new(hex.EncodeToString(broker.Directory[:]))})
	if _, err := (RegisterBroker{Broker: broker}).Decide(img, adminEnv()); err != nil {
		t.Errorf("a broker that an older controller has decommissioned cannot bring its replicas back: %v", err)
	}
}
