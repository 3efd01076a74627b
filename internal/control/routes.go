package control

import (
	"slices"

	"github.com/kbroker/kbroker/internal/control/rest"
)

// Routes lists all HTTP routes.
func (c *Control) Routes() []rest.Route {
	return slices.Concat(
		c.waitRoutes(),
		c.topicRoutes(),
		c.recordRoutes(),
		c.groupRoutes(),
		c.leaderRoutes(),
		c.brokerRoutes(),
		c.clusterRoutes(),
		c.resetRoutes(),
		c.snapshotRoutes(),
		c.faultRoutes(),
		c.scenarioRoutes(),
		c.warningRoutes(),
		c.clockRoutes(),
		c.requestRoutes(),
		c.reportRoutes(),
	)
}
