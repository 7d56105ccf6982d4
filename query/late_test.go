package query

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestLateFailure: a row that fails after others were sent is named, also where several threads
// work on the query and DuckDB stops the others.
func TestLateFailure(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	for i := range 60 {
		_, err := s.run("SELECT CASE WHEN range = 900000 THEN CAST('x' || range AS INT) ELSE range END AS x FROM range(1000000)")
		if p := problem.As(err); p == nil || p.Message != `"x900000" is not a valid INTEGER` {
			t.Fatalf("run %d: %v", i, err)
		}
	}
}
