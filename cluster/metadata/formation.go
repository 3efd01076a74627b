package metadata

// A second cluster can get the same ID: when all controllers have lost their data, they form a new one. So the first
// records of a cluster also have a text that is unique to its formation. It is stored as a setting of a private
// resource type, so that older brokers keep it. Clusters formed by older versions have none.
const (
	resourceFormation int8 = -7
	formationKey           = "formation"
)

// Formation returns the text that distinguishes this cluster from others with the same ID; empty if it has none.
func (i *Image) Formation() string {
	return i.Configs(ConfigResource{Type: resourceFormation})[formationKey]
}

// FormationOf returns the formation that records have, empty if they have none.
func FormationOf(records []Record) string {
	for _, r := range records {
		if c, ok := r.(ConfigRecord); ok && c.Resource.Type == resourceFormation && c.Key == formationKey && c.Value != nil {
			return *c.Value
		}
	}
	return ""
}
