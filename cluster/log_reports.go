package cluster

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// reportInterval is how often a broker looks for damaged logs. Other reasons for a report wake it immediately.
	reportInterval = time.Second
	// reportRetry is the interval after a failed request, and while logs that the controller waits for are being opened.
	reportRetry = 25 * time.Millisecond
	// reportTimeout is how long to wait for the controller's response.
	reportTimeout = 5 * time.Second
	// truncatedCheckInterval is how often expired copies of truncated records are removed.
	truncatedCheckInterval = time.Hour
)

// logReports is the state with which a broker in a cluster tells the controller what its logs hold.
type logReports struct {
	// incarnation identifies this process in its registration.
	incarnation metadata.IncarnationID
	// epoch is this process's broker epoch, once the partitions reflect its registration. It is 0 before.
	epoch atomic.Int64
	// due is signaled when there may be something to report.
	due chan struct{}
	// reporter is created with the first image. Then only the goroutine of reportLogs uses it, until that has exited.
	reporter *replica.Reporter
}

// setUpLogReports connects the partitions of a broker in a cluster to its reports.
func (n *Node) setUpLogReports(incarnation metadata.IncarnationID) {
	r := &n.reports
	r.incarnation, r.due = incarnation, make(chan struct{}, 1)
	n.host.Registered = func() bool { return r.epoch.Load() != 0 }
	n.host.OnConflict = func() { wake.Signal(r.due) }
	n.host.OnResignation = n.host.OnConflict
	n.host.OnAbandonedEpochs = n.host.OnConflict
	n.Subscribe(n.trackReports)
}

// trackReports is called with each change of the metadata, after the partitions have applied it.
func (n *Node) trackReports(d metadata.Delta, img *metadata.Image) {
	r, self := &n.reports, img.Broker(n.cfg.NodeID)
	if r.reporter == nil {
		previousEpoch := int64(-1)
		if self != nil {
			previousEpoch = self.Epoch
		}
		r.reporter = replica.NewReporter(n.cfg.NodeID, replica.ReadShutdownRecord(n.cfg.FS, n.cfg.MetadataDir), previousEpoch)
	}
	registered := self != nil && self.Incarnation == r.incarnation && r.epoch.Swap(self.Epoch) != self.Epoch
	if registered || slices.ContainsFunc(d.Partitions, func(c metadata.PartitionChange) bool { return c.New.Leader < 0 }) {
		wake.Signal(r.due)
	}
}

// reportLogs sends this broker's reports to the controller until ctx is done.
func (n *Node) reportLogs(ctx context.Context) {
	timer := time.NewTimer(reportInterval)
	defer timer.Stop()
	for {
		controllerMoved := n.leaderChanged.Wait()
		timer.Reset(n.sendReports(ctx))
		select {
		case <-ctx.Done():
			return
		case <-n.reports.due:
		case <-controllerMoved:
		case <-timer.C:
		}
	}
}

// sendReports sends one request if there is anything to report, and returns how soon to call it again.
func (n *Node) sendReports(ctx context.Context) time.Duration {
	session := replica.ReportSession{BrokerEpoch: n.reports.epoch.Load(), ControllerEpoch: n.Quorum().LeaderEpoch}
	op, opening := n.reports.reporter.Next(session, n.Partitions)
	switch {
	case len(op.Logs) == 0 && opening:
		return reportRetry
	case len(op.Logs) == 0:
		return reportInterval
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var rejection *metadata.APIError
	result, err := n.Do(ctx, op)
	switch {
	case errors.As(err, &rejection):
		// The broker is about to register again, or the controller runs an older version.
		if errors.Is(rejection.Kafka, kerr.UnsupportedVersion) {
			n.recordReported(op, metadata.ReportedLogs{})
		}
		return reportInterval
	case err != nil:
		return reportRetry
	}
	n.recordReported(op, result.(metadata.ReportedLogs))
	if opening {
		return reportRetry
	}
	return 0
}

// recordReported passes the controller's response to the reporter.
func (n *Node) recordReported(op metadata.ReportLogs, response metadata.ReportedLogs) {
	if ignored := n.reports.reporter.Sent(op, response); ignored > 0 {
		n.log.Warn("the active controller runs an older version, so followers stay electable while they remove "+
			"committed records; they keep a copy", "partitions", ignored)
	}
}

// retryOpens opens the logs that a comparison waits for, until ctx is done. Without a leader, no fetch would do so.
func (n *Node) retryOpens(ctx context.Context) {
	for pause := reportInterval; ctx.Err() == nil; {
		wake.Sleep(ctx, pause)
		started := time.Now()
		for p := range n.Partitions {
			if ctx.Err() == nil && p.OpenedLog() == nil && p.Leaderless() && p.OpenPostponed() {
				_, _ = p.Log()
			}
		}
		pause = max(reportInterval, time.Since(started)) // each attempt may repeat a long recovery
	}
}

// writeShutdownRecord stores what the next process needs to verify its logs. The node's goroutines have exited.
func (n *Node) writeShutdownRecord() {
	epoch := n.reports.epoch.Load()
	if epoch == 0 {
		return
	}
	if err := n.reports.reporter.ShutdownRecord(epoch, n.Partitions).Write(n.cfg.FS, n.cfg.MetadataDir); err != nil {
		n.log.Warn("cannot record where the logs end; after the restart they are compared with other replicas", "error", err)
	}
}

// expireTruncated removes the expired copies of truncated records until ctx is done.
func (n *Node) expireTruncated(ctx context.Context) {
	// The first check comes early, for brokers that restart often.
	for wait := initialTaskDelay; ; wait = truncatedCheckInterval {
		wake.Sleep(ctx, wait)
		if ctx.Err() != nil {
			return
		}
		if err := n.cfg.Manager.ExpireTruncated(nowMillis()); err != nil {
			n.log.Error("cannot remove the expired copies of truncated records", "error", err)
		}
	}
}
