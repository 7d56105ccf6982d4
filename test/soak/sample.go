package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/process"
)

// measure is a metric that must level off.
type measure struct {
	name   string
	prefix string  // prefix of the metric's line in /metrics or /proc/PID/status
	unit   float64 // divisor for the value on that line
	slack  float64 // growth that is tolerated as noise, in addition to maxGrowth
}

// Resident memory excludes the pages of the executable, which the kernel may evict at any time.
var measures = [...]measure{
	{"resident MiB", "RssAnon:", 1 << 10, 4},
	{"Go heap MiB", "go_memstats_next_gc_bytes ", 1 << 20, 4},
	{"goroutines", "go_goroutines ", 1, 5},
	{"descriptors", "process_open_fds ", 1, 5},
}

// maxGrowth is the allowed relative growth from the second third of a run to the last third.
const maxGrowth = 0.1

// sample holds one value for each element of measures.
type sample [len(measures)]float64

// watch samples the servers for the given time and prints the values.
func watch(ctx context.Context, c *cluster, d time.Duration, out io.Writer) ([][]sample, error) {
	fmt.Fprint(out, "minute\tnode")
	for _, m := range measures {
		fmt.Fprint(out, "\t", m.name)
	}
	fmt.Fprintln(out)
	series := make([][]sample, len(c.options))
	tick := time.NewTicker(d / samples)
	defer tick.Stop()
	for start := time.Now(); time.Since(start) < d; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-tick.C:
		}
		for i := range series {
			values, err := c.sample(ctx, i)
			if err != nil {
				return nil, err
			}
			series[i] = append(series[i], values)
			fmt.Fprintf(out, "%.1f\t%d", time.Since(start).Minutes(), i+1)
			for _, v := range values {
				fmt.Fprintf(out, "\t%.0f", v)
			}
			fmt.Fprintln(out)
		}
	}
	return series, nil
}

func sampleOf(ctx context.Context, s *process.Server) (values sample, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+"/metrics", nil)
	if err != nil {
		return values, err
	}
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return values, err
	}
	defer reply.Body.Close()
	metrics, err := io.ReadAll(reply.Body)
	if err != nil {
		return values, err
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	if err != nil {
		return values, err
	}
	for i, m := range measures {
		_, rest, _ := strings.Cut(string(status)+string(metrics), "\n"+m.prefix)
		line, _, _ := strings.Cut(rest, "\n")
		v, err := strconv.ParseFloat(strings.Trim(line, "\t kB"), 64)
		if err != nil {
			return values, fmt.Errorf("read %s: %w", m.name, err)
		}
		values[i] = v / m.unit
	}
	return values, nil
}

// verdict compares the second third of each series with the last third. The first third is the
// warm-up. It compares lower quartiles, because the Raft index and the memtables grow and shrink in
// cycles, whereas a leak also raises the low points.
func verdict(series [][]sample, out io.Writer) error {
	var grown []error
	for node, all := range series {
		third := len(all) / 3
		if third == 0 {
			return errors.New("the run has too few samples")
		}
		for i, m := range measures {
			before, after := lowerQuartile(all[third:2*third], i), lowerQuartile(all[2*third:], i)
			fmt.Fprintf(out, "node %d, %s: %.0f, then %.0f\n", node+1, m.name, before, after)
			if after > before*(1+maxGrowth)+m.slack {
				grown = append(grown, fmt.Errorf("node %d: %s did not level off", node+1, m.name))
			}
		}
	}
	if len(grown) == 0 {
		fmt.Fprintln(out, "Everything levelled off.")
	}
	return errors.Join(grown...)
}

func lowerQuartile(of []sample, measure int) float64 {
	values := make([]float64, len(of))
	for i, s := range of {
		values[i] = s[measure]
	}
	slices.Sort(values)
	return values[len(values)/4]
}
