package clusterlink

import (
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// firstLocalSchemaID is the lowest ID of a schema that is registered here while a source may still assign IDs.
const firstLocalSchemaID = 1_000_000_000

// BeforeSchemaChange is called before the registry writes a client's change to a subject. It returns the lowest ID
// that a new schema may get.
func (s *Service) BeforeSchemaChange(_ context.Context, _ string) (minID int32, err error) {
	if state, _ := s.Node.Image().FollowState(schemasTopic); state == metadata.Promoted {
		return firstLocalSchemaID, nil
	}
	return 0, nil
}
