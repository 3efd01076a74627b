package catalog

import "encoding/json"

// Limits on what clients may add through the REST API. Records that other programs write directly to the schemas topic
// are applied even beyond these limits.
const (
	// maxItems limits the total number of schema versions, configs and modes.
	maxItems = 2_000_000
	// maxStoredBytes limits the total size of the records that store schema versions.
	maxStoredBytes = 1 << 30
)

// Kind is the type of a Change.
type Kind string

// The kinds of changes.
const (
	Register       Kind = "register"
	DeleteSubject  Kind = "deleteSubject"
	DeleteVersion  Kind = "deleteVersion"
	SetSettings    Kind = "setSettings"
	DeleteSettings Kind = "deleteSettings"
	SetMode        Kind = "setMode"
	DeleteMode     Kind = "deleteMode"
	DeleteContext  Kind = "deleteContext"
	// Replay writes back the records that the schemas topic held before a broker reset. It is allowed even in READONLY
	// mode.
	Replay Kind = "replay"
	// Reinstate adds the versions that a rollback has removed (see Catalog.Missing). It is allowed in READONLY mode too.
	Reinstate Kind = "reinstate"
)

// Idempotent reports whether a change can be safely retried when its outcome is unknown.
func (k Kind) Idempotent() bool {
	return k == Register || k == SetSettings || k == SetMode || k.Restores()
}

// Restores reports whether a change is the broker's own, and writes records that the topic had before.
func (k Kind) Restores() bool { return k == Replay || k == Reinstate }

// Change is a client's request to change the registry. Brokers exchange it as JSON.
type Change struct {
	Kind Kind `json:"kind"`
	// Subject is a qualified name (see Qualify). For configs and modes, it may also be a context, or "" for the whole
	// registry.
	Subject string `json:"subject,omitempty"`
	// Draft and Normalize are used by Register.
	Draft     Draft `json:"draft,omitzero"`
	Normalize bool  `json:"normalize,omitempty"`
	// MinID is the lowest ID that Register may assign to a new schema.
	MinID int32 `json:"minId,omitempty"`
	// Recovery is used by Register. The topic's leader sets it.
	Recovery Recovery `json:"-"`
	// Version is used by DeleteVersion. Permanent is used by DeleteVersion and DeleteSubject.
	Version   int32 `json:"version,omitempty"`
	Permanent bool  `json:"permanent,omitempty"`
	// Settings holds the request fields of SetSettings.
	Settings map[string]json.RawMessage `json:"settings,omitempty"`
	// Mode is used by SetMode. Force allows SetMode to enter IMPORT mode even if subjects exist, and makes Register skip
	// the compatibility check.
	Mode  Mode `json:"mode,omitempty"`
	Force bool `json:"force,omitempty"`
	// Records is used by Replay and Reinstate.
	Records []Record `json:"records,omitempty"`
}

// Outcome is the result of a Change. Brokers exchange it as JSON.
type Outcome struct {
	// Version is the new or existing version.
	Version *Version `json:"version,omitempty"`
	// Deleted lists the version numbers that were deleted.
	Deleted []int32 `json:"deleted,omitempty"`
	// Taken holds the fields of a SetSettings request that were applied.
	Taken map[string]json.RawMessage `json:"taken,omitempty"`
	// Settings holds the settings that were deleted.
	Settings *Settings `json:"settings,omitempty"`
	// Mode is the mode that was set or deleted.
	Mode Mode `json:"mode,omitempty"`
}

// Decision holds the records that must be written for a Change, if any. Outcome is valid only once Records have been
// appended to the topic directly after the last record that the catalog applied, with no other write in between.
type Decision struct {
	Records []Record
	Outcome Outcome
}

// Decide computes the Decision for a change. Its error is an *Error.
func (c *Catalog) Decide(change Change) (Decision, error) {
	name := change.Subject
	switch change.Kind {
	case Register:
		return c.registerAfter(c.Unalias(name), change)
	case DeleteSubject:
		return c.deleteSubject(c.Unalias(name), change.Permanent)
	case DeleteVersion:
		return c.deleteVersion(c.Unalias(name), change.Version, change.Permanent)
	case SetSettings:
		return c.setSettings(name, change.Settings)
	case DeleteSettings:
		return c.deleteSettings(name)
	case SetMode:
		return c.setMode(name, change.Mode, change.Force)
	case DeleteMode:
		return c.deleteMode(name)
	case Replay:
		return Decision{Records: change.Records}, nil
	case Reinstate:
		return c.reinstate(change.Records), nil
	case DeleteContext:
		return c.deleteContext(contextOf(name))
	}
	return Decision{}, Errorf(ForwardingFailed, "This broker does not support the operation %q. Check that all brokers "+
		"run the same kbroker version", change.Kind)
}

func (c *Catalog) checkCapacity() error {
	if c.versions+len(c.settings)+len(c.modes) >= maxItems || c.storedBytes >= maxStoredBytes {
		return Errorf(NotPermitted, "The registry has reached its limit of %d entries (schema versions, configs and modes) "+
			"or %d MiB of schemas. Permanently delete unused subjects or versions", maxItems, maxStoredBytes>>20)
	}
	return nil
}
