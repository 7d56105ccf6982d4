package exec

import "testing"

func TestOneExecutionTriesAgain(t *testing.T) {
	t.Parallel()
	var b backoff
	attempts := func(executions int) (n int) {
		for range executions {
			if b.skips(&Env{}) == nil {
				n++
			}
		}
		return n
	}
	b.record(&Env{}, errRows)
	if n := attempts(2 * skippedRuns); n != 1 {
		t.Errorf("%d executions try before the outcome of the first is known", n)
	}
	b.record(&Env{}, nil)
	if n := attempts(skippedRuns); n != skippedRuns {
		t.Errorf("only %d executions try after a success", n)
	}
}
