package clusterlink

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Every command creates its own source, and must work while the identity provider is down.
func TestSources_share_their_credentials(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.service()
		first, second := s.newSource(metadata.Link{}).settings.Cache, s.newSource(metadata.Link{}).settings.Cache
		if first == nil || first != second {
			t.Errorf("the caches are %p and %p", first, second)
		}
	})
}
