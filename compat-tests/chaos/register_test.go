package chaos

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/compat-tests/rawbatch"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// register is a committed offset that four clients read and write, with and without transactions. Requests are never
// sent again: a repeated request could take effect twice, with another client's in between.
type register struct {
	mu    sync.Mutex
	began time.Time
	h     history.Register
}

const (
	registerGroup   = "register"
	registerClients = 4
	registerPause   = 15 * time.Millisecond
)

func (r *register) note(o history.Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.h.Operations = append(r.h.Operations, o)
}

func (r *register) now() time.Duration { return time.Since(r.began) }

// use commits and fetches until ctx ends. Client 2 commits in transactions of the first protocol, client 3 in
// transactions of the second.
func (r *register) use(ctx context.Context, addr string, client int) {
	versions := rawbatch.Versions()
	if client == 2 {
		versions.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 4)
		versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), 4)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.MaxVersions(versions),
		kgo.RequestRetries(0), kgo.DialTimeout(time.Second), kgo.RequestTimeoutOverhead(requestPatience))
	if err != nil {
		panic(err) // options that don't fit
	}
	defer cl.Close()
	txn := &registerTxn{cl: cl, id: "register-" + string(rune('0'+client)), first: client == 2}
	for n := int64(1); ctx.Err() == nil; n++ {
		value := n*registerClients + int64(client)
		if client < 2 {
			o := history.Operation{Client: client, Value: value, Call: r.now()}
			o.Acknowledged = commit(ctx, cl, value) == nil
			o.Return = r.now()
			r.note(o)
		} else {
			o := history.Operation{Client: client, Value: value, Call: r.now()}
			var asked bool
			asked, o.Acknowledged = txn.commit(ctx, value, n%4 != 0)
			o.Return = r.now()
			if asked {
				r.note(o)
			}
		}
		wake.Sleep(ctx, registerPause)
		o := history.Operation{Client: client, Fetch: true, Call: r.now()}
		if value, err := fetch(ctx, cl); err == nil {
			o.Value, o.Return, o.Acknowledged = value, r.now(), true
			r.note(o)
		}
		wake.Sleep(ctx, registerPause)
	}
}

func commit(ctx context.Context, cl *kgo.Client, value int64) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = registerGroup
	rt := kmsg.NewOffsetCommitRequestTopic()
	rt.Topic = topicSide
	rp := kmsg.NewOffsetCommitRequestTopicPartition()
	rp.Offset = value
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func fetch(ctx context.Context, cl *kgo.Client) (int64, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true
	rg := kmsg.NewOffsetFetchRequestGroup()
	rg.Group = registerGroup
	rt := kmsg.NewOffsetFetchRequestGroupTopic()
	rt.Topic, rt.Partitions = topicSide, []int32{0}
	rg.Topics = append(rg.Topics, rt)
	req.Groups = append(req.Groups, rg)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return 0, err
	}
	g := resp.Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return 0, err
	}
	p := g.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

// registerTxn commits an offset in a transaction, request by request.
type registerTxn struct {
	cl    *kgo.Client
	id    string
	first bool // the first protocol of transactions
	pid   int64
	epoch int16
	ready bool
}

// commit returns whether a commit was asked for, and whether it was answered. If end is false, the transaction is
// aborted.
func (t *registerTxn) commit(ctx context.Context, value int64, end bool) (asked, answered bool) {
	if !t.ready && !t.init(ctx) {
		return false, false
	}
	t.ready = false
	if t.first {
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = t.id, t.pid, t.epoch, registerGroup
		if resp, err := add.RequestWith(ctx, t.cl); err != nil || resp.ErrorCode != 0 {
			return false, false
		}
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = t.id, registerGroup, t.pid, t.epoch
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic = topicSide
	rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	rp.Offset = value
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	if resp, err := req.RequestWith(ctx, t.cl); err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return false, false
	}
	done := t.end(ctx, end)
	t.ready = done
	return end, done
}

// end ends the transaction. If there is no answer, it asks again with the same epoch.
func (t *registerTxn) end(ctx context.Context, commit bool) bool {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = t.id, t.pid, t.epoch, commit
	for ctx.Err() == nil {
		resp, err := req.RequestWith(ctx, t.cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if refused := new(kerr.Error); errors.As(err, &refused) && !refused.Retriable {
			return false
		}
		if err == nil {
			if resp.Version >= 5 && resp.ProducerID >= 0 {
				t.pid, t.epoch = resp.ProducerID, resp.ProducerEpoch
			}
			return true
		}
		wake.Sleep(ctx, 5*time.Millisecond)
	}
	return false
}

func (t *registerTxn) init(ctx context.Context) bool {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &t.id, int32(transactionTimeout.Milliseconds())
	resp, err := req.RequestWith(ctx, t.cl)
	if err != nil || resp.ErrorCode != 0 {
		return false
	}
	t.pid, t.epoch, t.ready = resp.ProducerID, resp.ProducerEpoch, true
	return true
}

// count returns how many fetches and commits were answered.
func (r *register) count() (fetches, commits int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.h.Operations {
		if o.Fetch {
			fetches++
		} else if o.Acknowledged {
			commits++
		}
	}
	return fetches, commits
}

func (r *register) check() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.h.Check(time.Minute)
}
