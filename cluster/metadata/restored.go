package metadata

// ForRestore returns what becomes of a setting when a cluster is restored from a backup. It omits what describes the
// former cluster's nodes, backups and object store, and what belongs to topics that keepTopic rejects.
func (r ConfigRecord) ForRestore(keepTopic func(name string) bool) []Record {
	switch kind := r.Resource.Type; {
	case kind == resourceController, kind == resourceFormation, kind == resourceBackup, kind == resourceTiering,
		r.IsNodeMark():
		return nil
	case (kind == ResourceTopic || kind == resourceMirrorTopic) && !keepTopic(r.Resource.Name):
		return nil
	case kind == resourceAuthority && r.Key == "certificate":
		return []Record{r, ConfigRecord{r.Resource, authorityRestoredKey, new("true")}}
	}
	return []Record{r}
}

// FormationRecord returns the record that sets Image.Formation.
func FormationRecord(formation string) Record {
	return ConfigRecord{ConfigResource{Type: resourceFormation}, formationKey, &formation}
}
