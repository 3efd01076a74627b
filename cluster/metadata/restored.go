package metadata

import "github.com/kbroker/kbroker/storage"

// ForRestore returns the records that replace a config record when a cluster is restored from a backup. It drops
// records that describe the original cluster's nodes, backups and object store, and records of topics for which
// keepTopic returns false.
func (r ConfigRecord) ForRestore(keepTopic func(name string) bool) []Record {
	switch kind := r.Resource.Type; {
	case r.Resource.is(resourceController), r.Resource.is(resourceFormation), r.Resource.is(resourceBackup),
		r.Resource.is(resourceTieredStorage), r.Resource.is(resourceUnfencedEpochs), r.IsNodeMark():
		return nil
	case (kind == ResourceTopic || r.Resource.is(resourceMirrorTopic)) && !keepTopic(r.Resource.Name):
		return nil
	case r.Resource.is(resourceCA) && r.Key == "certificate":
		return []Record{r, ConfigRecord{r.Resource, caRestoredKey, new("true")}}
	}
	return []Record{r}
}

// LastBackupRecord returns the record that sets Image.LastBackupMillis.
func LastBackupRecord(millis int64) Record { return backupTable.set("", lastBackupKey, millis) }

// OptionalTieringRecord returns the record that sets TieringOptional.
func OptionalTieringRecord() Record {
	return ConfigRecord{remoteStoreResource, string(TieringOptional), new("true")}
}

// LoweredEndRecords returns the records that lower MirrorTopic.Ends to the given end offsets of restored partitions.
// The offsets from there on get other records than they have at the link's source.
func (i *Image) LoweredEndRecords(ends map[storage.TopicPartition]int64) (records []Record) {
	for _, topic := range i.namesOf(resourceMirrorTopic) {
		f, _ := i.MirrorTopic(topic)
		lowered := false
		for n, promoted := range f.Ends {
			if end, ok := ends[storage.TopicPartition{Topic: topic, Partition: int32(n)}]; ok && end < promoted {
				f.Ends[n], lowered = end, true
			}
		}
		if lowered {
			records = append(records, f.records(topic)...)
		}
	}
	return records
}

// FormationRecord returns the record that sets Image.Formation.
func FormationRecord(formation string) Record {
	return ConfigRecord{resourceFormation.single(), formationKey, &formation}
}
