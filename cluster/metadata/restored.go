package metadata

import "strconv"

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
func LastBackupRecord(millis int64) Record {
	return ConfigRecord{resourceBackup.single(), lastBackupKey, new(strconv.FormatInt(millis, 10))}
}

// FormationRecord returns the record that sets Image.Formation.
func FormationRecord(formation string) Record {
	return ConfigRecord{resourceFormation.single(), formationKey, &formation}
}
