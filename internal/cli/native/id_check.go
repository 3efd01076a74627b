package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// longBytes is the size of what Java's LongSerializer writes. The numbers from 2^24 start like data with a schema ID.
const longBytes = 8

// idCheck finds exported records whose schema IDs mean something else in the target's registry. Each registry counts
// its IDs from 1, and a deserializer often reads data of another schema without an error.
type idCheck struct {
	registry lazyRegistry
	codec    *serde.Codec
	// hasWarned is set once the user has been told that an ID wasn't checked.
	hasWarned bool
	// hasGivenUp is set if there is no registry, or if it has been unresponsive. Each further ID would wait for it again.
	hasGivenUp bool
}

func (s *Session) newIDCheck() *idCheck {
	c := &idCheck{registry: lazyRegistry{session: s}}
	c.codec = serde.New(&c.registry, schema.Readable)
	return c
}

// check returns an error if a key or value would be read as another type or name than its export states.
func (c *idCheck) check(ctx context.Context, r *kgo.Record, part serde.Part, given jsonrecord.Part) error {
	origin := given.Origin
	wasDecoded := given.Decoded != nil || origin != (jsonrecord.Origin{})
	isNumber := given.Decoded == nil && len(given.Data) == longBytes // the schema of its "ID" has failed to decode it
	if !wasDecoded || isNumber || c.hasGivenUp {
		return nil
	}
	found, err := c.codec.Identify(ctx, r.Topic, part, given.Data, headersOf(r))
	if errors.Is(err, serde.ErrNoSchema) {
		return nil
	}
	if err != nil {
		c.skip(err)
		return nil
	}

	typeDiffers := origin.Type != "" && origin.Type != found.Type
	nameDiffers := origin.Name != "" && origin.Name != found.Name
	if !typeDiffers && !nameDiffers {
		return nil
	}
	id := found.GUID
	if found.ID != 0 {
		id = strconv.Itoa(found.ID)
	}
	return fmt.Errorf("the %s is %s, but its schema ID %s means %s in the registry at %s. To encode it again, pass "+
		"--schema SUBJECT (for keys, --key-schema). To copy the bytes unchecked, export them with consume --bytes", part,
		describeSchema(origin.Type, origin.Name), id, describeSchema(found.Type, found.Name), c.registry.found.URL())
}

// skip notes that an ID couldn't be looked up.
func (c *idCheck) skip(cause error) {
	c.hasGivenUp = c.registry.unavailable != nil || errors.Is(cause, context.DeadlineExceeded)
	if !c.hasWarned {
		c.hasWarned = true
		c.registry.session.notice("Producing records with schema IDs that cannot be checked, so consumers may misread "+
			"them: %v", cmp.Or(c.registry.unavailable, cause))
	}
}

// describeSchema returns a text such as `Avro "shop.Order"`.
func describeSchema(t schema.Type, name string) string {
	language := cmp.Or(typeName(t), "a schema")
	if name == "" {
		return language + " without a name"
	}
	return fmt.Sprintf("%s %.200q", language, name)
}
