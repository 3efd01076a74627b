package streams

// assign returns what assignTasks gives each member, by member id.
func assign(members []*member, t *topology, numTasks map[string]int32, numStandbys int) map[string]tasksByRole {
	targets := make(map[string]tasksByRole, len(members))
	for _, w := range assignTasks(members, t, numTasks, numStandbys) {
		targets[w.id] = w.tasksByRole()
	}
	return targets
}
