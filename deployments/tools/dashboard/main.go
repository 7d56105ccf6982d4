// Command dashboard writes the Grafana dashboard, ../../grafana/kalam.json:
//
//	go run ./dashboard > ../grafana/kalam.json
package main

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// chart is one panel. A query stands behind the legend of its lines.
type chart struct {
	title, unit string
	queries     [][2]string
}

// row is a line of up to four charts.
type row struct {
	title  string
	charts []chart
}

// chosen are the nodes that the reader has picked.
const chosen = `job="$job", instance=~"$instance"`

func rate(metric, labels string) string {
	return fmt.Sprintf(`rate(%s{%s%s}[$__rate_interval])`, metric, chosen, labels)
}

func quantile(q, metric, by string) string {
	return fmt.Sprintf(`histogram_quantile(%s, sum by (le, %s) (%s))`, q, by, rate(metric+"_bucket", ""))
}

func gauge(metric string) string { return metric + `{` + chosen + `}` }

func byView(metric string) string { return `max by (view) (` + gauge(metric) + `)` }

func rows() []row {
	return []row{
		{"Nodes", []chart{
			{"Up", "short", [][2]string{{"{{instance}}", `up{` + chosen + `}`}}},
			{"Entries behind the first node", "short", [][2]string{{
				"{{instance}} {{group}}",
				`max by (job, group) (kalam_materializer_applied_index{job="$job"}) - on (job, group) group_right () ` + gauge("kalam_materializer_applied_index") +
					` unless on (job, instance, group) kalam_log_is_served == 0`,
			}}},
			{"Free disk space", "bytes", [][2]string{{"{{instance}}", gauge("kalam_log_disk_free_bytes")}}},
			{"Memory", "bytes", [][2]string{{"{{instance}}", gauge("process_resident_memory_bytes")}}},
		}},
		{"Writes", []chart{
			{"Changes", "ops", [][2]string{{"{{instance}}", rate("kalam_materializer_changes_total", "")}}},
			{"Time of a commit", "s", [][2]string{
				{"{{instance}} median", quantile("0.5", "kalam_log_commit_seconds", "instance")},
				{"{{instance}} 99 %", quantile("0.99", "kalam_log_commit_seconds", "instance")},
			}},
			{"Refused", "ops", [][2]string{
				{"{{instance}} by a conflict or a bad value", rate("kalam_materializer_batches_refused_total", "")},
				{"{{instance}} disk full", rate("kalam_log_writes_refused_disk_full_total", "")},
			}},
			{"Log", "bytes", [][2]string{{"{{instance}}", gauge("kalam_log_segments_kept_bytes")}}},
		}},
		{"Requests", []chart{
			{"HTTP requests", "reqps", [][2]string{{"{{status}}", `sum by (status) (` + rate("kalam_http_requests_total", "") + `)`}}},
			{"Time of a request, 99 %", "s", [][2]string{{"{{route}}", quantile("0.99", "kalam_http_request_seconds", "route")}}},
			{"Statements", "ops", [][2]string{{"{{way}}", `sum by (way) (` + rate("kalam_query_statements_total", "") + `)`}}},
			{"Connections", "short", [][2]string{
				{"{{instance}} HTTP", gauge("kalam_http_connections")}, {"{{instance}} Kafka", gauge("kalam_kafka_connections")},
			}},
		}},
		{"Live queries, Kafka and Parquet", []chart{
			{"Live queries", "short", [][2]string{
				{"{{instance}} open", gauge("kalam_subscribe_active")}, {"{{instance}} behind", gauge("kalam_subscribe_behind")},
			}},
			{"Events", "ops", [][2]string{{"{{type}}", `sum by (type) (` + rate("kalam_subscribe_events_total", "") + `)`}}},
			{"To Kafka consumers", "Bps", [][2]string{{"{{instance}}", rate("kalam_kafka_fetch_bytes_total", "")}}},
			{"Changes written to Parquet", "ops", [][2]string{{"{{instance}}", rate("kalam_flush_rows_total", "")}}},
		}},
		{"Materialized views and queues", []chart{
			{"Lag", "s", [][2]string{{"{{view}}", byView("kalam_view_lag_seconds")}}},
			{"Pending changes", "short", [][2]string{{"{{view}}", byView("kalam_view_pending_changes")}}},
			{"Size", "short", [][2]string{
				{"{{view}} rows", byView("kalam_view_rows")}, {"{{view}} state entries", byView("kalam_view_state_entries")},
			}},
			{"Errors", "short", [][2]string{
				{"{{view}} rows left out", byView("kalam_view_errors")},
				{"{{view}} failed", byView("kalam_view_failed")},
				{"{{view}} late events", byView("kalam_view_late_events")},
			}},
		}},
	}
}

func source() common.DataSourceRef {
	return common.DataSourceRef{Type: cog.ToPtr("prometheus"), Uid: cog.ToPtr("$source")}
}

func (c chart) panel() *timeseries.PanelBuilder {
	p := timeseries.NewPanelBuilder().Title(c.title).Unit(c.unit).Min(0).Datasource(source()).Span(6).Height(8)
	for i, q := range c.queries {
		p.WithTarget(prometheus.NewDataqueryBuilder().RefId(string(rune('A' + i))).LegendFormat(q[0]).Expr(q[1]).Range())
	}
	return p
}

func variable(name, label, query string) *dashboard.QueryVariableBuilder {
	return dashboard.NewQueryVariableBuilder(name).Label(label).Datasource(source()).Query(dashboard.StringOrMap{String: &query}).
		Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortAlphabeticalAsc)
}

func main() {
	d := dashboard.NewDashboardBuilder("Kalam").Uid("kalam").Tags([]string{"kalam"}).Refresh("30s").Time("now-1h", "now").
		Tooltip(dashboard.DashboardCursorSyncCrosshair).
		WithVariable(dashboard.NewDatasourceVariableBuilder("source").Label("Prometheus").Type("prometheus")).
		WithVariable(variable("job", "Job", "label_values(kalam_build_info, job)")).
		WithVariable(variable("instance", "Node", `label_values(kalam_build_info{job="$job"}, instance)`).Multi(true).IncludeAll(true).AllValue(".*"))
	for _, r := range rows() {
		d.WithRow(dashboard.NewRowBuilder(r.title))
		for _, c := range r.charts {
			d.WithPanel(c.panel())
		}
	}
	built, err := d.Build()
	if err == nil {
		out := json.NewEncoder(os.Stdout)
		out.SetIndent("", " ")
		err = out.Encode(built)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "dashboard:", err)
		os.Exit(1)
	}
}
