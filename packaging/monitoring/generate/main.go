// Generate writes the Grafana dashboard: go -C packaging/monitoring/generate run . It is a separate module, so that
// kbroker doesn't depend on Grafana's SDK.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/variants"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

const file = "../dashboard.json"

func main() {
	document, err := build()
	if err == nil {
		err = os.WriteFile(file, document, 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func source() common.DataSourceRef {
	return common.DataSourceRef{Type: new("prometheus"), Uid: new("${datasource}")}
}

// build returns the content of dashboard.json.
func build() ([]byte, error) {
	board := dashboard.NewDashboardBuilder("kbroker") //nolint:staticcheck // older Grafanas can't read its successor
	board.Uid("kbroker").Tags([]string{"kbroker", "kafka"}).Refresh("30s").Time("now-3h", "now").
		Tooltip(dashboard.DashboardCursorSyncCrosshair).
		WithVariable(dashboard.NewDatasourceVariableBuilder("datasource").Label("Data source").Type("prometheus")).
		WithVariable(dashboard.NewQueryVariableBuilder("job").Label("Cluster").Datasource(source()).
			Query(dashboard.StringOrMap{String: new("label_values(kbroker_build_info, job)")}).
			Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortAlphabeticalAsc))
	id := uint32(0)
	for _, n := range numbers {
		id++
		board.WithPanel(n.panel().Id(id))
	}
	for _, r := range rows {
		id++
		board.WithRow(dashboard.NewRowBuilder(r.title).Id(id))
		for _, g := range r.graphs {
			id++
			board.WithPanel(g.panel().Id(id))
		}
	}
	built, err := board.Build()
	if err != nil {
		return nil, err
	}
	if err := built.Validate(); err != nil {
		return nil, err
	}
	var document bytes.Buffer
	encoder := json.NewEncoder(&document)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err = encoder.Encode(built)
	return document.Bytes(), err
}

func (n number) panel() *stat.PanelBuilder {
	steps := []dashboard.Threshold{{Color: n.zero}, {Color: n.more, Value: new(1.0)}}
	return stat.NewPanelBuilder().Title(n.title).Datasource(source()).Span(4).Height(4).Decimals(0).
		GraphMode(common.BigValueGraphModeNone).Orientation(common.VizOrientationAuto).
		ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"lastNotNull"})).
		Thresholds(dashboard.NewThresholdsConfigBuilder().Mode(dashboard.ThresholdsModeAbsolute).Steps(steps)).
		WithTarget(prometheus.NewDataqueryBuilder().RefId("A").Expr(n.query).Instant())
}

func (g graph) panel() *timeseries.PanelBuilder {
	var targets []cog.Builder[variants.Dataquery]
	for i, l := range g.lines {
		targets = append(targets, prometheus.NewDataqueryBuilder().RefId(string(rune('A'+i))).Expr(l.query).
			LegendFormat(l.legend).Range())
	}
	return timeseries.NewPanelBuilder().Title(g.title).Description(g.help).Datasource(source()).Span(8).Height(8).
		Unit(g.unit).Min(0).Targets(targets).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).Sort(common.SortOrderDescending)).
		Legend(common.NewVizLegendOptionsBuilder().ShowLegend(true).DisplayMode(common.LegendDisplayModeList).
			Placement(common.LegendPlacementBottom))
}
