package broker

import (
	"bytes"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// imageWith returns an image of a cluster whose brokers have these directories.
func imageWith(t *testing.T, directories ...byte) *metadata.Image {
	t.Helper()
	records := []metadata.Record{metadata.ClusterRecord{ClusterID: "cluster"}}
	for i, d := range directories {
		records = append(records, metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: int32(i + 1), Epoch: 1,
			LogDirs: []metadata.TopicID{{d}}}})
	}
	img, _, err := new(metadata.Image).Apply(1, records)
	testkit.Check(t, err)
	return img
}

func TestSaltKey_is_derived_from_data_that_clients_cannot_read(t *testing.T) {
	one, grown, other := saltKey(imageWith(t, 7)), saltKey(imageWith(t, 7, 8)), saltKey(imageWith(t, 9))
	if !bytes.Equal(one, grown) {
		t.Error("a new broker changes it")
	}
	if bytes.Equal(one, other) {
		t.Error("who knows the cluster's id knows it")
	}
}

func TestStaticUsers_have_salts_like_those_that_are_not_there(t *testing.T) {
	var later []func() error
	o, err := newStaticUsers(map[string]config.Secret{"alice": "xyzzy"}, imageWith(t, 7), func(f func() error) {
		later = append(later, f)
	})
	testkit.Check(t, err)
	next := imageWith(t, 9)
	for i, want := range [][]byte{saltKey(imageWith(t, 7)), saltKey(next)} {
		h := o.current(next)
		if c := h.credentials[sasl.ScramSHA256]["alice"]; !bytes.Equal(h.key, want) ||
			!bytes.Equal(c.Salt, sasl.NewSalt(want, "alice")) {
			t.Errorf("round %d: alice has another salt than an unknown user would have", i)
		}
		o.current(next)
		if len(later) != 1 {
			t.Fatalf("%d functions hash passwords", len(later))
		}
		if i == 0 {
			testkit.Check(t, later[0]())
		}
	}
}
