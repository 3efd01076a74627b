package adopt

import (
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// TestRun_imports_ACLs_users_and_quotas imports the directory of a Kafka 4.4.0 broker in which some of each were
// created, and others created and deleted.
func TestRun_imports_ACLs_users_and_quotas(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	source := os.DirFS("testdata/secured")
	err := fs.WalkDir(source, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := fs.ReadFile(source, name)
		put(t, fsys, "/kafka/"+name, b)
		return err
	})
	testkit.Check(t, err)
	_, out, err := adoptAll(t, fsys, nil)
	if err != nil {
		t.Fatalf("adopting: %v\n%s", err, out)
	}
	if says := "imported: 3 ACLs, quotas of 2 entities, 1 SCRAM credentials\n"; !strings.Contains(out, says) {
		t.Errorf("the plan doesn't say %q:\n%s", says, out)
	}
	img := ourImage(t, fsys)
	var acls []string
	for a := range img.ACLs(metadata.ACLFilter{ResourceType: 1, PatternType: 1, Operation: 1, Permission: 1}) {
		acls = append(acls, a.String())
	}
	slices.Sort(acls)
	if want := []string{`GROUP PREFIXED g-: DENY ALL "10.0.0.0/8" User:CN=a b,O=c`,
		`TOPIC LITERAL orders: ALLOW READ "*" User:alice`, `TOPIC LITERAL orders: ALLOW WRITE "*" User:alice`,
	}; !slices.Equal(acls, want) {
		t.Errorf("ACLs %q, want %q", acls, want)
	}
	for _, c := range []struct {
		entity metadata.QuotaEntity
		want   map[string]float64
	}{
		{metadata.QuotaEntity{User: metadata.QuotaPart{Given: true, Name: "alice"},
			ClientID: metadata.QuotaPart{Given: true}},
			map[string]float64{metadata.ProducerByteRate: 1048576}},
		{metadata.QuotaEntity{IP: metadata.QuotaPart{Given: true, Name: "10.1.2.3"}},
			map[string]float64{metadata.ConnectionCreationRate: 5}},
	} {
		if got := img.Quota(c.entity); !maps.Equal(got, c.want) {
			t.Errorf("%+v has %v, want %v", c.entity, got, c.want)
		}
	}
	if c, ok := img.ScramCredential("SCRAM-SHA-256", "alice"); !ok || c.Iterations != 4096 || len(c.Salt) == 0 ||
		len(slices.Collect(img.ScramUsers())) != 1 {
		t.Errorf("users %q, alice's credential %+v", slices.Collect(img.ScramUsers()), c)
	}
}
