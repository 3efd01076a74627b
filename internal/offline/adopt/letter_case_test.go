package adopt

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestAdopt_rejects_topics_that_would_share_a_directory(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{FoldCase: true})
	for node, topic := range []string{"Orders", "orders"} {
		k := newKafkaDir(t, fsys, []string{"/first", "/second"}[node], node+1)
		k.partition(topic, 0, 1)
		k.stop(true)
	}
	_, _, err := adoptAll(t, fsys, func(o *Options) { o.From = []string{"/first", "/second"} })
	if _, missing := fsys.Stat("/ours"); !errors.Is(err, dirs.ErrCaseCollision) || missing == nil {
		t.Errorf("%v; the target directory: %v", err, missing)
	}
}
