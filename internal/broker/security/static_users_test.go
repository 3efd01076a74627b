package security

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
			LogDirs: []metadata.DirectoryID{{d}}}})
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

func TestStaticUsers_never_have_salts_of_a_previous_key(t *testing.T) {
	// A broker that forms a cluster starts with an empty image.
	u, err := newStaticUsers(map[string]config.Secret{"alice": "xyzzy"}, new(metadata.Image))
	testkit.Check(t, err)
	for _, directory := range []byte{7, 7, 9} {
		key := saltKey(imageWith(t, directory))
		credentials, err := u.credentialsFor(key)
		testkit.Check(t, err)
		if !bytes.Equal(credentials[sasl.ScramSHA256]["alice"].Salt, sasl.NewSalt(key, "alice")) {
			t.Errorf("directory %d: alice's salt differs from the one that an unknown user would get", directory)
		}
	}
}
