package handlers

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// strictQuotaSince holds the first version of each API that supports THROTTLING_QUOTA_EXCEEDED (KIP-599). A request of
// an older version is executed even if it exceeds the quota, and the client is throttled afterwards.
var strictQuotaSince = map[kmsg.Key]int16{kmsg.CreateTopics: 6, kmsg.CreatePartitions: 3, kmsg.DeleteTopics: 5}

// submitWithQuota is like submit, but also enforces the controller mutation quota (rule QUOTA-09 in kafka-rules.md) on
// operations that create or delete partitions. Topics that exceed the quota are rejected, and the others proceed.
func (h *Handlers) submitWithQuota(r *wire.Request, timeoutMillis int32, op metadata.Operation) (any, error) {
	if !h.quotas.Limits(quota.Mutations) || r.Internal() || h.adminWait(timeoutMillis) == 0 {
		return h.submit(r, timeoutMillis, op)
	}
	m := mutationQuota{client: quotaClient(r), quotas: h.quotas, img: h.Metadata.Image(),
		strict: r.Version >= strictQuotaSince[kmsg.Key(r.Key)]}
	m.env = metadata.Env{NowMillis: h.Now().UnixMilli(), NewUUID: metadata.RandomUUIDs(rand.Reader), NodeID: h.NodeID,
		Static: h.Static}
	defer func() {
		if m.wait > 0 {
			r.Throttle(m.wait)
		}
	}()
	switch op := op.(type) {
	case metadata.CreateTopics:
		return m.create(op, func(op metadata.CreateTopics) (any, error) { return h.submit(r, timeoutMillis, op) })
	case metadata.CreatePartitions:
		return m.grow(op, func(op metadata.CreatePartitions) (any, error) { return h.submit(r, timeoutMillis, op) })
	case metadata.DeleteTopics:
		return m.remove(op, func(op metadata.DeleteTopics) (any, error) { return h.submit(r, timeoutMillis, op) })
	}
	return h.submit(r, timeoutMillis, op)
}

// mutationQuota charges the partitions of one request to the controller mutation quota. Invalid topics must not be
// charged, but the controller validates them only when it executes the operation. The operation is therefore first
// dry-run on this broker's metadata image.
type mutationQuota struct {
	client quota.Client
	quotas *quota.Quotas
	strict bool
	img    *metadata.Image
	env    metadata.Env
	wait   time.Duration // the throttle time
}

// charge charges a number of partitions to the quota. If the quota is exhausted and m.strict is set (see
// strictQuotaSince), it returns an error.
func (m *mutationQuota) charge(partitions int) *metadata.APIError {
	if !m.strict {
		m.wait = max(m.wait, m.quotas.Use(quota.Mutations, m.client, float64(partitions)))
		return nil
	}
	wait := m.quotas.Mutate(m.client, partitions)
	if wait == 0 {
		return nil
	}
	m.wait = max(m.wait, wait)
	return metadata.NewAPIError(kerr.ThrottlingQuotaExceeded, "")
}

// dryRun returns the result that an operation would have.
func dryRun[R any](m *mutationQuota, op metadata.Operation) ([]R, error) {
	d, err := op.Decide(m.img, m.env)
	if err != nil {
		return nil, err
	}
	return d.Result.([]R), nil
}

func (m *mutationQuota) create(op metadata.CreateTopics, do func(metadata.CreateTopics) (any, error)) (any, error) {
	rows, err := dryRun[metadata.CreatedTopic](m, op)
	if err != nil {
		return nil, err
	}
	rejected := map[string]bool{}
	for i := range rows {
		if rows[i].Err == nil {
			if rejection := m.charge(int(rows[i].Partitions)); rejection != nil {
				rows[i] = metadata.CreatedTopic{Name: rows[i].Name, Err: rejection}
				rejected[rows[i].Name] = true
			}
		}
	}
	if len(rejected) == 0 {
		return do(op)
	}
	op.Topics = slices.DeleteFunc(slices.Clone(op.Topics), func(t metadata.NewTopic) bool { return rejected[t.Name] })
	return executeRemaining(rows, func(row metadata.CreatedTopic) bool { return rejected[row.Name] }, len(op.Topics),
		func() (any, error) { return do(op) })
}

func (m *mutationQuota) grow(op metadata.CreatePartitions,
	do func(metadata.CreatePartitions) (any, error)) (any, error) {
	rows, err := dryRun[metadata.GrownTopic](m, op)
	if err != nil {
		return nil, err
	}
	total := map[string]int32{}
	for _, t := range op.Topics {
		total[t.Topic] = t.Total
	}
	rejected := map[string]bool{}
	for i := range rows {
		if row := &rows[i]; row.Err == nil {
			row.Err = m.charge(int(total[row.Topic]) - len(m.img.Topic(row.Topic).Partitions))
			rejected[row.Topic] = row.Err != nil
		}
	}
	op.Topics = slices.DeleteFunc(slices.Clone(op.Topics),
		func(t metadata.MorePartitions) bool { return rejected[t.Topic] })
	return executeRemaining(rows, func(row metadata.GrownTopic) bool { return rejected[row.Topic] }, len(op.Topics),
		func() (any, error) { return do(op) })
}

func (m *mutationQuota) remove(op metadata.DeleteTopics, do func(metadata.DeleteTopics) (any, error)) (any, error) {
	rows, err := dryRun[metadata.DeletedTopic](m, op)
	if err != nil {
		return nil, err
	}
	rejected := map[metadata.TopicID]bool{}
	for i := range rows {
		if row := &rows[i]; row.Err == nil {
			row.Err = m.charge(len(m.img.TopicByID(row.ID).Partitions))
			rejected[row.ID] = row.Err != nil
		}
	}
	op.Topics = slices.DeleteFunc(slices.Clone(op.Topics), func(t metadata.TopicRef) bool {
		if t.Name != nil {
			if found := m.img.Topic(*t.Name); found != nil {
				return rejected[found.ID]
			}
		}
		return rejected[t.ID]
	})
	return executeRemaining(rows, func(row metadata.DeletedTopic) bool { return rejected[row.ID] }, len(op.Topics),
		func() (any, error) { return do(op) })
}

// executeRemaining executes an operation for the topics that are within the quota, and merges their results with the
// entries of the rejected topics. left is the number of topics that are within the quota.
func executeRemaining[R any](rows []R, rejected func(R) bool, left int, do func() (any, error)) (any, error) {
	if left == 0 {
		return rows, nil
	}
	result, err := do()
	if err != nil {
		return nil, err
	}
	done := result.([]R)
	for i := range rows {
		if !rejected(rows[i]) && len(done) > 0 {
			rows[i], done = done[0], done[1:]
		}
	}
	return rows, nil
}
