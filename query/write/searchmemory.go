package write

import (
	"context"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
)

// errLacksMemory ends a search, which starts again when it has more memory.
var errLacksMemory = problem.New(problem.Overloaded, "other requests hold the memory; nothing was written").Because(admission.ErrOutgrown)

// searchMemory counts the rows that a statement or a script has found, outside an interactive
// transaction. The rows that a request brings are counted with its text.
type searchMemory struct {
	attempt *admission.Attempt
	earlier int // bytes of the earlier statements of a script
	current int
}

// count records the rows that the current statement has found so far. m may be nil.
func (m *searchMemory) count(rows, bytes int) error {
	if m == nil {
		return nil
	}
	m.current = rowMemory(rows, bytes)
	if !m.attempt.Fits(m.earlier + m.current) {
		return errLacksMemory
	}
	return nil
}

// runSearching runs a statement that may search for its rows.
func (e *Engine) runSearching(ctx context.Context, st call.Statement, terms Terms, p *Prepared, out result.Sink, run func(*statement) error) error {
	once := func(m *searchMemory) error {
		s := e.start(st, terms, out)
		defer s.close(ctx)
		s.collected, s.prepared = m, p
		return run(s)
	}
	if x := terms.Transaction; x != nil {
		if m := x.collected; m != nil {
			m.earlier, m.current = m.earlier+m.current, 0
		}
		return once(x.collected)
	}
	return e.Memory.Repeat(ctx, func(a *admission.Attempt) error { return once(&searchMemory{attempt: a}) })
}
