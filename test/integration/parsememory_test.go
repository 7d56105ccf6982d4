package integration

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestLackOfMemoryWhileParsing(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Limits.QueryMemory = 64 << 20
	s := start(t, c)
	for _, values := range []int{50_000, 100_000} { // DuckDB fails in different steps
		s.want(s.statement(`SELECT count(*) FROM range(1) t(id) WHERE id IN (0`+strings.Repeat(",1", values)+`)`), "out_of_memory")
	}
	s.want(s.cell(`SELECT 42`), "42")
}
