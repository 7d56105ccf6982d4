package admission

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestMonitorReportsWhatIsSlowed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lines bytes.Buffer
		registry := prometheus.NewRegistry()
		m := NewMonitor(slog.New(slog.NewTextHandler(&lines, nil)), registry)
		ann, bob, flush := connect(t.Context(), "ann"), connect(t.Context(), "bob"), Cause{Flush, "default.t"}

		brief := m.Begin(bob, Cause{Apply, "group 1"})
		time.Sleep(time.Millisecond)
		brief.End()
		late, cancel := context.WithTimeout(ann, 2*time.Second)
		defer cancel()
		waits := []*Wait{m.Begin(late, flush), m.Begin(ann, flush), m.Begin(bob, flush)}
		<-late.Done()
		_ = waits[0].Refuse(late)
		waits[1].End()
		want := []Slowdown{{Cause: flush, Waiting: 1, Delay: 2 * time.Second, Refused: 1, User: "ann"}}
		if got := m.Slowdowns(); !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		waits[2].End()
		const line = `reason="writes arrive faster than they can be flushed (default.t)" delay=2s waiting=2 refused=1 user=ann`
		if got := lines.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, line) {
			t.Errorf("the log has %s", got)
		}

		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		var values []float64
		for _, f := range families {
			for _, sample := range f.Metric {
				if sample.Label[0].GetValue() == string(Flush) {
					values = append(values, sample.Gauge.GetValue()+sample.Counter.GetValue())
				}
			}
		}
		if !slices.Equal(values, []float64{0, 2, 1, 6}) {
			t.Errorf("the delays of the node and the table, the refusals and the total wait are %v", values)
		}

		time.Sleep(2 * period)
		if got := m.Slowdowns(); len(got) != 0 {
			t.Errorf("ten seconds later: %+v", got)
		}
		time.Sleep(logPause)
		if m.Slowdowns(); len(m.causes) != 0 {
			t.Errorf("%d causes are remembered", len(m.causes))
		}
	})
}
