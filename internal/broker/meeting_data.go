package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/meeting"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// meetingFile is the file in the metadata directory that holds the broker's meeting.Cluster, as JSON. It is written
	// before the data, so data without it is from a broker that didn't look for others.
	meetingFile    = "cluster-meeting"
	maxMeetingFile = 1 << 16

	noKeyObstacle = "has the production profile and no cluster key. Set the same secret in KBROKER_CLUSTER_KEY or " +
		"KBROKER_CLUSTER_KEY_FILE on all brokers"
	kafkaDataObstacle = "has data that Apache Kafka wrote, which is imported at startup only by a broker that is " +
		"alone. Import the data of all brokers with kbroker adopt, or delete it (docker compose down -v)"
)

// locateDirs returns a state that only locates the broker's directories.
func (m *meetingLoop) locateDirs() (*state, error) {
	s := &state{broker: &Broker{cfg: m.cfg, options: m.options, log: m.log}}
	return s, s.resolveDataDirs()
}

// inspectData sets m.self according to the data of the stopped broker, and reports whether there is any.
func (m *meetingLoop) inspectData() (hasData bool, err error) {
	s, err := m.locateDirs()
	if err != nil {
		return false, err
	}
	if err := errors.Join(s.recoverStash(), s.checkRestored(), m.readCluster(s)); err != nil {
		return false, err
	}
	if hasData, err = s.hasData(); err != nil {
		return false, dataDirProblem(err)
	}

	m.self = meeting.Registration{Name: m.self.Name, Process: m.self.Process, Sees: m.self.Sees, State: meeting.Waiting,
		Served: m.self.Served, PrefersServed: true}
	if m.cfg.ZooKeeper.NeedsKey {
		m.self.Obstacle = noKeyObstacle
	}
	switch {
	case m.stored == nil && s.hasKafkaData():
		m.self.Obstacle = kafkaDataObstacle
	case !hasData && !s.mayHaveRecords():
	case m.stored == nil:
		m.self.State = meeting.Separate
	case *m.stored == meeting.Cluster{}:
		m.self.HasRecords, m.self.Topics = s.describeData()
	case m.cfg.ZooKeeper.NeedsKey:
		return true, errors.New("zookeeper.connect: this broker belongs to a cluster, but " + noKeyObstacle)
	default:
		m.self.State, m.self.Cluster = meeting.Member, *m.stored
	}
	m.isNew = m.self.State == meeting.Waiting

	m.self.FixedID = !m.cfg.ZooKeeper.Cluster.AssignNodeID
	hasStandaloneData := hasData && m.self.State != meeting.Member
	if m.self.FixedID || hasStandaloneData {
		m.self.NodeID = new(m.cfg.NodeID)
	}
	return hasData || s.mayHaveRecords(), nil
}

func (s *state) hasKafkaData() bool {
	// An error is reported when the broker starts.
	found, _ := cluster.FindKafkaDirs(s.fs, s.dirs, s.metadataDir, s.broker.cfg.NodeID)
	return len(found) > 0
}

func (s *state) mayHaveRecords() bool {
	return slices.ContainsFunc(s.dirs, func(dir string) bool { return dirs.MayHaveRecords(s.fs, dir) })
}

// describeData reports whether a standalone broker may have records, and otherwise how many topics it has.
func (s *state) describeData() (hasRecords bool, topics int) {
	if s.mayHaveRecords() {
		return true, 0
	}
	img, err := quorum.ReadImage(s.metadataFS, s.metadataDir, s.broker.cfg.NodeID)
	if err != nil {
		return true, 0
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Remote != nil { // the records may be in tiered storage
				return true, 0
			}
		}
		topics++
	}
	return false, topics
}

// readCluster reads meetingFile, unless this process knows its content.
func (m *meetingLoop) readCluster(s *state) error {
	if m.stored != nil {
		return nil
	}
	name := s.metadataDir + "/" + meetingFile
	contents, err := vfs.ReadFile(s.metadataFS, name, maxMeetingFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(contents, &m.stored)
	}
	if err != nil {
		return fmt.Errorf("data-dir: %s: %w", name, err)
	}
	return nil
}

// storeCluster writes the cluster of m.self to meetingFile. It leaves Kafka's directories as they are.
func (m *meetingLoop) storeCluster() error {
	unchanged := m.stored != nil && *m.stored == m.self.Cluster
	if unchanged || m.self.Obstacle == kafkaDataObstacle {
		return nil
	}
	return m.withLockedDirs(m.writeCluster)
}

func (m *meetingLoop) writeCluster(s *state) error {
	m.stored = new(m.self.Cluster)
	contents, err := json.Marshal(m.stored)
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(s.metadataFS, s.metadataDir, meetingFile, append(contents, '\n'))
}

// replaceData deletes the state of a standalone broker that has no records, so that it can join a cluster.
func (m *meetingLoop) replaceData() error {
	m.log.Warn("this broker has run alone but has no records, so it discards its metadata and joins the cluster",
		"topics", m.self.Topics)
	if m.cfg.InMemory() {
		m.options.Memory.Clear()
	} else if err := m.withLockedDirs((*state).discardUnused); err != nil {
		return err
	}
	return m.storeCluster()
}

// discardUnused empties the directories, unless they have records. The identity goes last, so that an interrupted call
// is repeated at the next startup.
func (s *state) discardUnused() error {
	if s.mayHaveRecords() {
		return errors.New("records have been written since this broker stopped, so it can't join the cluster")
	}
	stash := s.newStash(true)
	for _, step := range []func() error{stash.Put, stash.Commit, stash.Clean} {
		if err := step(); err != nil {
			return err
		}
	}
	for _, dir := range stash.Dirs {
		entries, err := s.fs.ReadDir(dir)
		for _, e := range entries { // sorted by name
			isOwn := strings.HasPrefix(e.Name(), "kbroker-") && !e.IsDir()
			if isOwn || e.Name() == string(dirs.FileMeta) {
				err = errors.Join(err, s.fs.Remove(dir+"/"+e.Name()))
			}
		}
		if err := errors.Join(err, s.fs.SyncDir(dir)); err != nil {
			return err
		}
	}
	return nil
}

func (m *meetingLoop) withLockedDirs(change func(*state) error) error {
	s, err := m.locateDirs()
	if err != nil {
		return err
	}
	if !m.cfg.InMemory() {
		s.createDevDir()
	}
	lock, err := s.lockMetadata()
	if err != nil {
		return err
	}
	if err := errors.Join(change(s), lock.Close()); err != nil {
		return dataDirProblem(err)
	}
	return nil
}
