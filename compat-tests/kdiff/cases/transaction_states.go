package cases

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// transactionAt is a transactional id in one of its states.
type transactionAt struct {
	t     *diff.T
	c     *diff.Conn
	x, g  string
	topic kit.Topic
	p     kit.Producer
}

func (a *transactionAt) open() {
	a.t.Quiet(func() { diff.Do(a.c, "add", 3, kit.AddPartitions(a.x, a.p, a.topic.Name, 0)) })
}

// end ends the transaction in the protocol of an EndTxn's version.
func (a *transactionAt) end(v int16, commit bool) {
	a.t.Require(kmsg.EndTxn, v)
	a.t.Quiet(func() {
		resp := diff.Do(a.c, "end", v, kit.End(a.x, a.p, commit))
		if resp.ErrorCode != 0 {
			a.t.Fail("set-up: cannot end the transaction: %s", diff.ErrorName(resp.ErrorCode))
		}
		if v >= 5 {
			a.p = kit.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}
		}
	})
	kit.AwaitComplete(a.t, a.c, a.x)
}

// transactionStates sends every request to a transactional id in each of its stable states, with the current, an older
// and a newer producer epoch, in both protocols.
func transactionStates(l *diff.List) {
	ended := func(v int16, commit bool) func(a *transactionAt) {
		return func(a *transactionAt) { a.open(); a.end(v, commit) }
	}
	states := map[string]func(a *transactionAt){
		"empty":        func(*transactionAt) {},
		"ongoing":      (*transactionAt).open,
		"committed_v1": ended(4, true),
		"committed_v2": ended(5, true),
		"aborted_v1":   ended(4, false),
		"aborted_v2":   ended(5, false),
	}
	who := map[string]int16{"current": 0, "older": -1, "newer": 1}
	type request struct {
		version int16
		send    func(a *transactionAt, v int16)
	}
	end := func(commit bool) func(a *transactionAt, v int16) {
		return func(a *transactionAt, v int16) { diff.Do(a.c, "end", v, kit.End(a.x, a.p, commit)) }
	}
	add := func(a *transactionAt, v int16) {
		diff.Do(a.c, "add", v, kit.AddPartitions(a.x, a.p, a.topic.Name, 0, 1))
	}
	verify := func(a *transactionAt, v int16) {
		req := kit.AddPartitions(a.x, a.p, a.topic.Name, 0, 1)
		req.Transactions[0].VerifyOnly = true
		diff.Do(a.c, "verify", v, req)
	}
	offsets := func(a *transactionAt, v int16) {
		diff.Do(a.c, "offsets", v, kit.TxnCommit(a.x, a.p, a.g, a.topic, 8))
	}
	produce := func(a *transactionAt, v int16) {
		diff.Do(a.c, "produce", v, kit.ProduceTxn(a.x, a.topic, 0, kit.Values(a.t, "a").InTxn(a.p, 0).Bytes()))
	}
	requests := map[string]request{
		"add_v1": {1, add}, "add_v3": {3, add}, "add_batched": {5, add}, "verify": {4, verify}, "verify_v5": {5, verify},
		"add_offsets_v1": {1, func(a *transactionAt,
			v int16) {
			diff.Do(a.c, "add offsets", v, kit.AddOffsets(a.x, a.p, a.g))
		}},
		"add_offsets": {4, func(a *transactionAt,
			v int16) {
			diff.Do(a.c, "add offsets", v, kit.AddOffsets(a.x, a.p, a.g))
		}},
		"commit_v1": {1, end(true)}, "commit_v4": {4, end(true)}, "commit_v5": {5, end(true)},
		"abort_v1": {1, end(false)}, "abort_v4": {4, end(false)}, "abort_v5": {5, end(false)},
		"offsets_v3": {3, offsets}, "offsets_v4": {4, offsets}, "offsets_v5": {5, offsets}, "offsets_v6": {6, offsets},
		"produce_v10": {10, produce}, "produce_v11": {11, produce}, "produce_v12": {12, produce},
		"init_as": {4, func(a *transactionAt, v int16) {
			if !onlyIdle(a) {
				return // the first response is a known difference
			}
			req := kit.Init(a.x)
			req.ProducerID, req.ProducerEpoch = a.p.ID, a.p.Epoch
			diff.Do(a.c, "init", v, req)
		}},
	}
	for state, reach := range states {
		for by, raise := range who {
			for name, r := range requests {
				run := func(t *diff.T) {
					c := t.Dial()
					a := &transactionAt{t: t, c: c, x: t.Name("x"), g: t.Name("g"), topic: kit.NewTopic(t, c, "t", 2)}
					kit.NewProducer(t, c, a.x)
					a.p = kit.NewProducer(t, c, a.x) // epoch 1, so that there is an older one
					reach(a)
					a.p.Epoch += raise
					r.send(a, r.version)
					kit.AwaitSettled(t, c, a.x)
					diff.Do(c, "describe", 0, kit.DescribeTxn(a.x),
						diff.Ignore("a group's partition is a hash", "TransactionStates[].Topics[].Partitions"))
				}
				full := "TXN/states/" + state + "/" + by + "/" + name
				ids := "TXN-07 TXN-08 TXN-11 TXN-12 TXN-13 TXN-14 TXN-15 TXN-16"
				switch name {
				case "produce_v10", "produce_v11", "produce_v12", "offsets_v3", "offsets_v4", "offsets_v5", "offsets_v6", "verify",
					"verify_v5":
					// Exclusive, because Kafka verifies concurrent transactions in one batch.
					l.AddExclusive(full, ids, run)
				default:
					l.Add(full, ids, run)
				}
			}
		}
	}
	transactionsMixed(l)
	transactionsTimedOut(l)
	transactionsBatched(l)
	transactionsFiltered(l)
	markersByHand(l)
}

func onlyIdle(a *transactionAt) (idle bool) {
	a.t.Quiet(func() {
		resp := diff.Do(a.c, "describe", 0, kit.DescribeTxn(a.x))
		idle = len(resp.TransactionStates) == 1 && resp.TransactionStates[0].State != "Ongoing"
	})
	return idle
}

// transactionsMixed covers a producer that changes from one protocol to the other and back (TXN-14).
func transactionsMixed(l *diff.List) {
	l.Add("TXN/protocols_mixed", "TXN-12 TXN-14 TXN-33", func(t *diff.T) {
		t.Require(kmsg.EndTxn, 5)
		c := t.Dial()
		a := &transactionAt{t: t, c: c, x: t.Name("x"), topic: kit.NewTopic(t, c, "t", 1)}
		a.p = kit.NewProducer(t, c, a.x)
		sequence := int32(0)
		for i, v := range []int16{4, 5, 4, 4, 5, 5, 1} {
			a.open()
			diff.Do(c, "produce", 9, kit.ProduceTxn(a.x, a.topic, 0, kit.Values(t, "a").InTxn(a.p, sequence).Bytes()))
			epoch := a.p.Epoch
			a.end(v, i%2 == 0)
			sequence++
			if a.p.Epoch != epoch {
				sequence = 0
			}
			diff.Do(c, "describe", 0, kit.DescribeTxn(a.x))
			diff.Do(c, "producers", 0, kit.DescribeProducers(a.topic.Name, 0))
		}
		diff.Do(c, "fetch", 12, committedOnly(kit.Fetch(a.topic, 0, 0)))
	})
	l.Each("TXN/init_as_over_an_open_transaction", "TXN-03 TXN-05", diff.Versions(3, 5), func(t *diff.T, v int16) {
		c := t.Dial()
		a := &transactionAt{t: t, c: c, x: t.Name("x"), topic: kit.NewTopic(t, c, "t", 1)}
		a.p = kit.NewProducer(t, c, a.x)
		a.open()
		req := kit.Init(a.x)
		req.ProducerID, req.ProducerEpoch = a.p.ID, a.p.Epoch
		t.Quiet(func() {
			t.Until("ready again", 10*time.Second, func() bool { return diff.Do(c, "init", v, req).ErrorCode == 0 })
		})
		diff.Do(c, "describe", 0, kit.DescribeTxn(a.x))
		diff.Do(c, "the old producer adds", 3, kit.AddPartitions(a.x, a.p, a.topic.Name, 0))
		diff.Do(c, "the old producer ends", 5, kit.End(a.x, a.p, true))
		t.Quiet(func() { a.p = kit.NewProducer(t, c, a.x) })
		diff.Do(c, "the new one adds", 3, kit.AddPartitions(a.x, a.p, a.topic.Name, 0))
	})
}

// transactionsTimedOut waits until a transaction times out. Kafka checks that every ten seconds (TXN-25).
func transactionsTimedOut(l *diff.List) {
	l.Add("TXN/timed_out", "TXN-10 TXN-25", func(t *diff.T) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 1)
		x := t.Name("x")
		req := kit.Init(x)
		req.TransactionTimeoutMillis = 500
		resp := diff.Do(c, "init", 4, req)
		p := kit.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}
		kit.FillTxn(t, c, x, topic, 0, kit.Values(t, "a").InTxn(p, 0))
		t.Quiet(func() {
			t.Until("aborted", 25*time.Second, func() bool {
				resp := diff.Do(c, "describe", 0, kit.DescribeTxn(x))
				return len(resp.TransactionStates) == 1 && resp.TransactionStates[0].State == "CompleteAbort"
			})
		})
		diff.Do(c, "describe", 0, kit.DescribeTxn(x))
		diff.Do(c, "producers", 0, kit.DescribeProducers(topic.Name, 0))
		diff.Do(c, "produce", 12, kit.ProduceTxn(x, topic, 0, kit.Values(t, "b").InTxn(p, 1).Bytes()))
		diff.Do(c, "add", 3, kit.AddPartitions(x, p, topic.Name, 0))
		diff.Do(c, "end", 4, kit.End(x, p, true))
		diff.Do(c, "end v5", 5, kit.End(x, p, false))
		as := kit.Init(x)
		as.ProducerID, as.ProducerEpoch = p.ID, p.Epoch
		diff.Do(c, "init as the fenced one", 4, as)
		diff.Do(c, "init", 4, kit.Init(x))
		diff.Do(c, "fetch", 12, committedOnly(kit.Fetch(topic, 0, 0)))
	})
}

// transactionsBatched are AddPartitionsToTxn requests of several transactions.
func transactionsBatched(l *diff.List) {
	l.Each("TXN/add_partitions/batched", "TXN-08 TXN-09 TXN-16", diff.Versions(4, 5), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.NewTopic(t, c, "t", 2)
		x, y, z := t.Name("x"), t.Name("y"), t.Name("z")
		px, py, pz := kit.NewProducer(t, c, x), kit.NewProducer(t, c, y), kit.NewProducer(t, c, z)
		t.Quiet(func() { diff.Do(c, "add", 3, kit.AddPartitions(z, pz, topic.Name, 0)) })
		req := kit.AddPartitions(x, px, topic.Name, 0)
		also := func(txn string, p kit.Producer, verify bool, partitions ...int32) {
			more := kit.AddPartitions(txn, p, topic.Name, partitions...).Transactions[0]
			more.VerifyOnly = verify
			req.Transactions = append(req.Transactions, more)
		}
		also(y, py, false, 0, 7)
		also(z, pz, true, 0, 1)
		also(t.Name("nobody"), px, false, 0)
		diff.Do(c, "add", v, req)
		diff.Do(c, "describe", 0, kit.DescribeTxn(x, y, z, t.Name("nobody")))
	})
	l.Each("TXN/add_partitions/internal_topic", "TXN-09", diff.Versions(0, 3, 5), func(t *diff.T, v int16) {
		c := t.Dial()
		p := kit.NewProducer(t, c, t.Name("x"))
		diff.Do(c, "add", v, kit.AddPartitions(t.Name("x"), p, "__transaction_state", 0))
	})
	l.Each("TXN/add_partitions/nothing", "TXN-08", diff.Versions(0, 3), func(t *diff.T, v int16) {
		c := t.Dial()
		p := kit.NewProducer(t, c, t.Name("x"))
		req := kit.AddPartitions(t.Name("x"), p, "", 0)
		req.Topics, req.Transactions = nil, nil
		diff.Do(c, "add", v, req)
		diff.Do(c, "describe", 0, kit.DescribeTxn(t.Name("x")))
	})
}

// transactionsFiltered are the filters of ListTransactions.
func transactionsFiltered(l *diff.List) {
	list := func(t *diff.T, c *diff.Conn, step string, v int16, change func(r *kmsg.ListTransactionsRequest)) {
		req := kmsg.NewPtrListTransactionsRequest()
		change(req)
		diff.Do(c, step, v, req, diff.Own("TransactionStates"))
	}
	l.Each("TXN/list/filters", "TXN-34", diff.Range(0, 2), func(t *diff.T, v int16) {
		c := t.Dial()
		a := &transactionAt{t: t, c: c, x: t.Name("x"), topic: kit.NewTopic(t, c, "t", 1)}
		a.p = kit.NewProducer(t, c, a.x)
		b := &transactionAt{t: t, c: c, x: t.Name("y"), topic: a.topic}
		b.p = kit.NewProducer(t, c, b.x)
		a.open()
		b.open()
		b.end(5, true)
		for _, states := range [][]string{{"Ongoing"}, {"CompleteCommit"}, {"Empty"}, {"ongoing"}, {"Bogus", ""},
			{"Ongoing", "CompleteCommit", "Bogus"}, {"Dead", "PrepareEpochFence", "PrepareCommit"}} {
			list(t, c, "states", v, func(r *kmsg.ListTransactionsRequest) { r.StateFilters = states })
		}
		list(t, c, "one producer", v, func(r *kmsg.ListTransactionsRequest) { r.ProducerIDFilters = []int64{b.p.ID} })
		list(t, c, "state and producer", v, func(r *kmsg.ListTransactionsRequest) {
			r.ProducerIDFilters, r.StateFilters = []int64{a.p.ID}, []string{"CompleteCommit"}
		})
		if v >= 1 {
			for _, millis := range []int64{-1, 0, 3600000, -5} {
				list(t, c, "duration", v, func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = millis })
			}
		}
	})
	// RE2/J and Go's regexp have one syntax, that of RE2.
	l.Add("TXN/list/patterns", "TXN-34", func(t *diff.T) {
		c := t.Dial()
		kit.NewProducer(t, c, t.Name("one"))
		kit.NewProducer(t, c, t.Name("Two"))
		for _, pattern := range []string{
			".*", "one", "one.*", "^one.*$", "(?i)two.*", ".*[0-9a-z]+", "one|.*two.*|Two.*", "[", "(", "*", "a**", "a{1001}",
			`\`, `\p{Lu}.*`, `\Qone\E.*`, `(?=one).*`, `(one)\1.*`, `(?<name>one).*`, `(?P<name>one).*`, `[[:alpha:]]+.*`,
			`one\C*`, `\x6fne.*`, `\z`, `\Z`,
		} {
			list(t, c, "pattern "+pattern, 2, func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = &pattern })
		}
	})
}

// markersByHand are WriteTxnMarkers requests of an operator, with epochs that are right, old and new (TXN-32, TXN-33).
func markersByHand(l *diff.List) {
	for name, raise := range map[string]int16{"same": 0, "older": -1, "newer": 1} {
		for _, protocol := range []int8{0, 1, 2} {
			l.Each("TXN/write_markers/"+name+"_epoch/protocol_"+string('0'+rune(protocol)), "TXN-32 TXN-33",
				diff.Versions(1, 2), func(t *diff.T, v int16) {
					c := t.Dial()
					topic := kit.NewTopic(t, c, "t", 1)
					kit.NewProducer(t, c, t.Name("x"))
					p := kit.NewProducer(t, c, t.Name("x"))
					kit.FillTxn(t, c, t.Name("x"), topic, 0, kit.Values(t, "a").InTxn(p, 0))
					req := kmsg.NewPtrWriteTxnMarkersRequest()
					m := kmsg.NewWriteTxnMarkersRequestMarker()
					m.ProducerID, m.ProducerEpoch, m.TransactionVersion, m.Committed = p.ID, p.Epoch+raise, protocol, true
					tp := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
					tp.Topic, tp.Partitions = topic.Name, []int32{0}
					m.Topics = append(m.Topics, tp)
					req.Markers = append(req.Markers, m)
					diff.Do(c, "write", v, req)
					diff.Do(c, "again", v, req)
					diff.Do(c, "fetch", 12, committedOnly(kit.Fetch(topic, 0, 0)))
					diff.Do(c, "producers", 0, kit.DescribeProducers(topic.Name, 0))
				})
		}
	}
}
