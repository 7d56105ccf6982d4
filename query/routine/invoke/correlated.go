package invoke

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
)

// rows runs a step for one outer row, and returns the numbers of its rows in callback.Returned.
func (h *handler) rows(name string, inputs []datum.Value) (none datum.Value, _ error) {
	i := slices.IndexFunc(h.Steps, func(s Step) bool { return s.Name == name && s.Query != nil && !s.running })
	if i < 0 {
		return none, errInvalid
	}
	step := &h.Steps[i]
	step.running = true
	defer func() { step.running = false }()
	run := func(ctx context.Context, c *call.Call, out result.Sink) error {
		c.Params = slices.Concat(c.Params[:step.Params], inputs)
		return step.Run(ctx, c, out)
	}
	var numbers []datum.Value
	err := h.runPart(h.ctx, run, nil, result.Rows(func(row []datum.Value) error {
		n, err := h.keep(row, len(numbers)+1)
		numbers = append(numbers, n)
		if limit := h.shared.RowLimit(); len(numbers)*n.Size() > limit {
			return problem.New(problem.TooExpensive, "the result of a subquery takes more than %s", size.Bytes(limit))
		}
		return err
	}))
	return datum.ListOf(numbers), err
}
