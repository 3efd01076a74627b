package config

import "slices"

// ControllerOnly reports whether process.roles makes the node a dedicated controller: it votes in the metadata
// quorum, and has neither partitions nor clients.
func (s *Static) ControllerOnly() bool {
	value, _ := s.Get("process.roles")
	return controllerOnly(value)
}

func controllerOnly(roles string) bool {
	list := SplitList(roles)
	return slices.Contains(list, "controller") && !slices.Contains(list, "broker")
}
