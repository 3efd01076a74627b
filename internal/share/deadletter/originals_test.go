package deadletter

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage/batch"
)

// remoteBatch is a log whose only batch takes a minute to download from tiered storage.
type remoteBatch struct {
	oneBatch
	downloaded atomic.Bool
	download   *time.Timer
}

func (l *remoteBatch) Read(r replica.ReadRequest) (replica.ReadResult, error) {
	if !l.downloaded.Load() {
		return replica.ReadResult{}, replica.ErrRemotePending
	}
	return l.oneBatch.Read(r)
}

func (l *remoteBatch) Watch(w replica.Watcher) {
	l.download = time.AfterFunc(time.Minute, func() {
		l.downloaded.Store(true)
		w.Wake(0, false)
	})
}

func (l *remoteBatch) Unwatch(replica.Watcher) { l.download.Stop() }

func TestOriginals_wait_for_tiered_storage_until_the_context_ends(t *testing.T) {
	for timeout, want := range map[time.Duration]string{time.Hour: "value", time.Second: ""} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			log := &remoteBatch{oneBatch: oneBatch{raw: batch.NewBuilder().Append(1, nil, []byte("value")).Build()}}
			o := originals{ctx: ctx, log: log, maxBytes: 1000}
			if _, value := o.record(0); string(value) != want {
				t.Errorf("with a timeout of %v: got %q, want %q", timeout, value, want)
			}
		})
	}
}
