package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// observe brings the supervisor's observations up to date with the brokers' sessions.
//
// A broker is absent if it is about to be fenced. After the whole cluster was down, a broker is also absent until its
// first heartbeat: the metadata then still shows the processes from before.
func (s *supervisor) observe(img *metadata.Image) {
	var absent, older, delayed []int32
	for _, info := range img.Brokers() {
		b := s.brokers[info.ID]
		mayBeFromBeforeOutage := s.cfg.Cold && !b.heard
		if !info.Fenced && (!s.alive(b) || mayBeFromBeforeOutage) {
			absent = append(absent, info.ID)
		}
		if b.heard && !b.reportsLogs {
			older = append(older, info.ID)
		}
		if b.delaysLeadership {
			delayed = append(delayed, info.ID)
		}
	}

	if !slices.Equal(absent, s.observed.Absent) || !slices.Equal(older, s.observed.Older) {
		s.electionsDue = true
	}
	s.observed.Absent, s.observed.Older = absent, older
	s.observed.Delayed = delayed
}

// needsElections reports whether a change of the brokers may allow a partition without a leader to get one.
func (s *supervisor) needsElections(img *metadata.Image) bool {
	s.observe(img)
	due := s.electionsDue
	s.electionsDue = false
	return due && img.AwaitsElection()
}

// observe returns the observations on which op is decided. They include op itself if it reports logs.
func (m *Member) observe(op metadata.Operation) (*metadata.Observations, error) {
	if m.cfg.Send == nil {
		return nil, nil //nolint:nilnil // a standalone node observes nothing
	}
	if !m.core.Leads() {
		return nil, ErrNotController
	}
	if m.sup == nil {
		m.startSupervisor()
	}

	img := m.core.Image()
	m.sup.syncBrokers(img)
	m.sup.observe(img)
	if reports, ok := op.(metadata.ReportLogs); ok {
		m.sup.observed.Record(img, reports)
	}
	return &m.sup.observed, nil
}
