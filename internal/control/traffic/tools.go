package traffic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/wire"
)

// ToolsClientID is the client ID of kbroker's own commands.
const ToolsClientID = "kbroker-tools"

// IsProbe reports whether a command such as kbroker group describe only looks for a partition's next record. Unlike
// kbroker consume, it asks for no minimum of bytes, and hands the records to nobody.
func IsProbe(r *wire.Request, req *kmsg.FetchRequest) bool {
	return r.ClientID == ToolsClientID && req.MinBytes == 0
}
