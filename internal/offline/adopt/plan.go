package adopt

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// topic is a topic to import.
type topic struct {
	name       string
	id         storage.TopicID
	configs    map[string]string
	partitions []*partition
	// configsUnknown is true if neither Kafka's metadata log nor the user provided the topic's configs. The topic then
	// gets unlimited retention, so that none of its records are deleted.
	configsUnknown bool
	// tiered is true if the topic has remote.storage.enable=true in Kafka.
	tiered bool
	// registered is true if an earlier run has already registered the topic.
	registered bool
}

// partition is a partition to import.
type partition struct {
	tp          storage.TopicPartition
	id          storage.TopicID
	from        *source // nil if no source directory has the partition, which then starts empty
	sourceFiles partitionFiles
	// dir is kbroker's data directory for the partition.
	dir string
	// inPlace is true if an earlier run has already moved the directory to its final location.
	inPlace bool
	// epoch is the latest leader epoch that Kafka may have used for the partition.
	epoch int32
	log   logState
	// mayLack is the reason why the source of a recovery may not have all acknowledged records, or "".
	mayLack string
	// survivor is the replica that a recovery imports.
	survivor survivingReplica
}

// logState is the state of a partition's log after it was opened.
type logState struct {
	start, end int64
	// copiedEnd is the end offset before the run appended anything.
	copiedEnd int64
	epoch     int32
	openTxns  []openTxn
	// abortedTxns were open in the source, and this run has aborted them (see later_transactions.go).
	abortedTxns []openTxn
	// knownProducers are the log's producers that have a transactional ID in the target.
	knownProducers []storage.ProducerInfo
}

// openTxn is an open transaction.
type openTxn struct {
	producerID  int64
	firstOffset int64
}

func (p *partition) sourceDir() string { return p.from.dir + "/" + partitionName(p.tp) }

// localStart returns the first offset of a partition's segments, or 0 if it has none.
func (p *partition) localStart() int64 {
	if len(p.sourceFiles.bases) == 0 {
		return 0
	}
	return p.sourceFiles.bases[0]
}

var errNoTopics = errors.New("the source directories contain no topic to import")

// makePlan decides what to import, and collects all errors that would prevent the import.
func (r *run) makePlan() (err error) {
	if r.image, err = quorum.ReadImage(r.o.FS, r.o.MetadataDir, r.o.NodeID); err != nil {
		return fmt.Errorf("data-dir: %w", err)
	}
	if err := r.chooseMode(); err != nil {
		return err
	}
	if err := r.chooseTopics(); err != nil {
		return err
	}
	if err := r.choosePartitions(); err != nil {
		return err
	}
	for _, t := range r.topics {
		if err := r.chooseConfigs(t); err != nil {
			return err
		}
	}
	for name := range r.o.TopicSettings.Given {
		if !slices.ContainsFunc(r.topics, func(t *topic) bool { return t.name == name }) {
			return fmt.Errorf("topic-config: topic %q is not among the imported topics", name)
		}
	}
	if err := r.checkTiered(); err != nil {
		return err
	}
	if err := r.checkConflicts(); err != nil {
		return err
	}
	if r.recovery {
		if err := r.checkRecoveryLosses(); err != nil {
			return err
		}
	}
	r.liftUnknownRetention()
	r.chooseBrokerConfigs()
	if err := r.preserveRetention(); err != nil || !r.recovery {
		return err
	}
	r.noteDefaultConfigs()
	r.noteExpiringTiered()
	return r.checkExpiringLocal()
}

// selectsTopic reports whether a topic is to be imported.
func (r *run) selectsTopic(name string) bool {
	switch {
	case name == quorum.MetadataTopic:
		return false
	case name == metadata.ConsumerOffsetsTopic, name == metadata.ShareGroupStateTopic:
		return !r.o.NoGroups
	case name == metadata.TransactionStateTopic:
		return !r.o.NoTransactions
	}
	return r.o.Topics == nil || r.o.Topics.MatchString(name)
}

// chooseTopics lists the topics to import, without their partitions.
func (r *run) chooseTopics() error {
	byName := map[string]*kafkaTopic{}
	if r.metadata != nil {
		for _, t := range r.metadata.topics {
			byName[t.name] = t
		}
	}
	found := map[string]*topic{}
	if r.recovery { // the recovered metadata has every topic, even if no source has its partitions
		for name, t := range byName {
			found[name] = &topic{name: name, id: t.id}
		}
	}

	unknown := map[string]bool{}
	for _, s := range r.sources {
		for _, p := range s.Partitions {
			name := p.TP.Topic
			if !r.selectsTopic(name) {
				continue
			}
			known := byName[name]
			otherID := known != nil && p.TopicID != (storage.TopicID{}) && p.TopicID != known.id
			if r.metadata != nil && (known == nil || otherID) {
				delete(s.partitions, p.TP)
				unknown[name] = true
				continue
			}

			id := p.TopicID
			if known != nil {
				id = known.id
			}
			if t := found[name]; t != nil {
				if id != (storage.TopicID{}) && t.id != (storage.TopicID{}) && t.id != id {
					return fmt.Errorf("topic %s has two IDs: a partition directory in %s has a different topic ID "+
						"than the topic's other partitions. The topic may have been deleted and re-created in Kafka", name, s.dir)
				}
				if t.id == (storage.TopicID{}) {
					t.id = id
				}
				continue
			}
			found[name] = &topic{name: name, id: id}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(unknown)) {
		if found[name] == nil {
			r.note("%s is skipped: the topic is not in the source's metadata, probably because it was deleted", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		t := found[name]
		if t.id == (storage.TopicID{}) {
			t.id = derivedTopicID(r.clusterID, name)
			r.note("%s has no topic ID (Kafka before 2.8 didn't write topic IDs), so the import assigns one", name)
		}
		r.topics = append(r.topics, t)
	}
	if len(r.topics) == 0 && !r.recovery {
		return errNoTopics
	}
	return nil
}

// choosePartitions finds the directory of each partition.
func (r *run) choosePartitions() error {
	found := map[string]int32{} // the minimum partition count that the directories imply, by topic
	for _, s := range r.sources {
		for tp := range s.partitions {
			found[tp.Topic] = max(found[tp.Topic], tp.Partition+1)
		}
	}
	for _, t := range r.topics {
		var known *kafkaTopic
		count := max(r.o.TopicSettings.Partitions[t.name], found[t.name])
		if r.metadata != nil {
			known = r.metadata.topics[t.id]
			count = int32(len(known.partitions))
		} else if t.name == metadata.ConsumerOffsetsTopic && r.o.TopicSettings.Partitions[t.name] == 0 {
			count = r.offsetsPartitionCount(count)
		}
		if count > metadata.MaxPartitionsPerCluster {
			return fmt.Errorf("topic %s would have %d partitions; this broker supports at most %d", t.name, count,
				metadata.MaxPartitionsPerCluster)
		}
		var missing []string
		for n := range count {
			p := &partition{tp: storage.TopicPartition{Topic: t.name, Partition: n}, id: t.id, epoch: -1}
			var of *kafkaPartition
			if known != nil {
				of = known.partitions[n]
			}
			if err := r.chooseSource(p, of); err != nil {
				return err
			}
			if of != nil {
				p.epoch = of.leaderEpoch
			}
			if p.from == nil {
				missing = append(missing, fmt.Sprint(n))
			} else if err := r.readPartition(p); err != nil {
				return err
			}
			t.partitions = append(t.partitions, p)
		}
		if r.recovery { // checkRecoveryLosses reports the missing partitions of all topics together
			continue
		}
		if len(missing) > 0 && !r.o.MissingEmpty {
			return fmt.Errorf(
				"topic %s has %d partitions, but partition %s was not found in any source directory. Pass the remaining log "+
					"directories with --from, select only other topics with --topic, or pass --missing-as-empty",
				t.name, count, strings.Join(missing, ", "))
		}
		if len(missing) > 0 {
			r.note("%s: partition %s was not found in any source directory and starts empty", t.name,
				strings.Join(missing, ", "))
		}
	}
	return nil
}

// chooseSource chooses the directory from which to import a partition. If several directories have a replica, it
// prefers the leader's replica, and then one that has all committed records.
func (r *run) chooseSource(p *partition, known *kafkaPartition) error {
	var has []*source
	for _, s := range r.sources {
		if _, ok := s.partitions[p.tp]; ok {
			has = append(has, s)
		}
	}
	if r.recovery && len(has) > 0 {
		r.chooseSurvivor(p, known, has)
		return nil
	}
	for _, better := range []func(*source) bool{
		func(s *source) bool { return s.NodeID == known.leader },
		func(s *source) bool { return known.hasCommittedRecords(s.NodeID) },
	} {
		if len(has) < 2 || known == nil {
			break
		}
		if some := slices.DeleteFunc(slices.Clone(has), func(s *source) bool { return !better(s) }); len(some) == 1 {
			has = some
		}
	}
	switch len(has) {
	case 0:
		return nil
	case 1:
	default:
		return fmt.Errorf("partition %v is in both %s and %s, and the newer copy cannot be determined. Pass only one of "+
			"these directories", p.tp, has[0].dir, has[1].dir)
	}
	p.from = has[0]
	if known != nil && p.from.NodeID >= 0 && !known.hasCommittedRecords(p.from.NodeID) {
		r.note("%v: the source directory belongs to node %d, which was not in the ISR %v, so records may be missing", p.tp,
			p.from.NodeID, known.isr)
	}
	return nil
}

// readPartition lists a partition's files, and reads its latest leader epoch.
func (r *run) readPartition(p *partition) (err error) {
	if p.sourceFiles, err = readPartitionFiles(r.o.FS, p.sourceDir()); err != nil {
		return fmt.Errorf("%v: %w", p.tp, err)
	}
	p.sourceFiles.remove(func(f sourceFile) bool { return !p.adoptsFile(f) || p.survivor.setsAside(f) })
	for _, f := range p.sourceFiles.files {
		if strings.HasSuffix(f.targetName, suffixLog) {
			if err := checkMagic(r.o.FS, p.sourceDir()+"/"+f.name, p.tp); err != nil {
				return err
			}
		}
	}
	p.epoch = max(p.epoch, lastEpoch(r.o.FS, p.sourceDir()))
	return nil
}

// checkConflicts compares the plan with the contents of kbroker's directories. The returned error lists every conflict.
func (r *run) checkConflicts() error {
	r.targetEmpty = r.image.NumTopics() == 0
	var errs []error
	for _, t := range r.topics {
		t.registered = r.image.TopicByID(metadata.TopicID(t.id)) != nil
		if r.recovery { // the target has no topics of its own
			continue
		}
		if _, err := (metadata.AdoptTopics{Topics: []metadata.AdoptedTopic{t.adopted()}}).Decide(r.image,
			metadata.Env{NodeID: r.o.NodeID}); err != nil {
			errs = append(errs, r.conflict(t, err))
		}
	}
	if len(errs) == 0 && !r.recovery {
		if _, err := r.operation(r.topics).Decide(r.image, metadata.Env{NodeID: r.o.NodeID}); err != nil {
			errs = append(errs, err)
		}
	}
	names := r.image.TopicNames()
	for _, t := range r.topics {
		names = append(names, t.name)
	}
	errs = append(errs, dirs.CheckTopicNames(r.o.FS, r.o.DataDirs, names))
	ours := map[storage.TopicPartition]dirs.StoredLog{}
	for _, dir := range r.o.DataDirs {
		inv, err := dirs.ReadInventory(r.o.FS, path.Clean(dir))
		if err != nil {
			return fmt.Errorf("data-dir: %s: %w", dir, err)
		}
		r.logs = append(r.logs, len(inv.Partitions))
		for _, p := range inv.Partitions {
			ours[p.TP] = p
		}
	}
	for _, t := range r.topics {
		for _, p := range t.partitions {
			is, there := ours[p.tp]
			if !there {
				continue
			}
			if t.registered {
				p.dir = is.Dir
				continue
			}
			if r.stagedFingerprint(is.Dir, p.tp) == "" {
				errs = append(errs, fmt.Errorf(
					"%s/%v exists but is not in the metadata. Start and stop kbroker once, so that it renames this directory "+
						"with the suffix -stray, and then run the import again", is.Dir, p.tp))
				continue
			}
			p.inPlace, p.dir = true, is.Dir
		}
	}
	return errors.Join(errs...)
}

func (r *run) conflict(t *topic, err error) error {
	if t.name == metadata.ConsumerOffsetsTopic && r.image.Topic(t.name) != nil {
		return fmt.Errorf("%w. Pass --no-groups to skip Kafka's groups, and --no-transactions to skip its "+
			"transactional IDs", err)
	}
	return err
}

// adopted returns the topic as a metadata.AdoptedTopic, for registration in the metadata.
func (t *topic) adopted() metadata.AdoptedTopic {
	a := metadata.AdoptedTopic{Name: t.name, ID: metadata.TopicID(t.id), Configs: t.configs}
	for _, p := range t.partitions {
		a.LeaderEpochs = append(a.LeaderEpochs, max(p.epoch, p.log.epoch)+1)
	}
	return a
}

// operation returns the metadata operation that registers the topics.
func (r *run) operation(topics []*topic) metadata.AdoptTopics {
	op := metadata.AdoptTopics{Expected: r.expected, NextProducerID: r.maxProducerID + 1 + producerIDGap,
		Incomplete: r.mayLackSchemas()}
	for _, t := range topics {
		op.Topics = append(op.Topics, t.adopted())
	}
	return op
}
