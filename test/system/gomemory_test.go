package system

import (
	"strconv"
	"testing"
)

// The server gives Go's runtime the part of limits.memory that the other budgets leave.
func TestGoMemoryLimit(t *testing.T) {
	t.Parallel()
	for goLimit, want := range map[string]float64{"": 272 << 20, "100MiB": 100 << 20} {
		c := newClusterRig(t)
		c.peers = nil
		c.env = func(int) []string { return []string{"KALAM_LIMITS_MEMORY=512MiB", "GOMEMLIMIT=" + goLimit} }
		c.start(1)
		metrics := &diskRig{t: t, server: c.servers[1]}
		if got, err := strconv.ParseFloat(metrics.metric("go_gc_gomemlimit_bytes"), 64); err != nil || got != want {
			t.Errorf("GOMEMLIMIT=%s: the limit is %.0f bytes (%v), want %.0f", goLimit, got, err, want)
		}
	}
}
