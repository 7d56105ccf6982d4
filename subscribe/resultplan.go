package subscribe

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/result"
)

// maxResultRows is the maximum sum of LIMIT and OFFSET.
const maxResultRows = 10_000

// compileResult sets q.plan and q.outputs.
func (q *liveQuery) compileResult(s scope) (err error) {
	r := q.bound.result
	if r.Limit.N < 0 || r.Offset.N < 0 || r.Limit.N > maxResultRows || r.Offset.N > maxResultRows-r.Limit.N {
		return problem.New(problem.OutOfRange, "LIMIT and OFFSET of a live query are from 0 to %d together", maxResultRows)
	}
	if q.table.Kind == catalog.Stream {
		return problem.New(problem.Unsupported, "%s is a stream: its rows expire without a change, so a live result of them would be wrong", q.table.QualifiedName()).
			WithHint("subscribe to the rows, last_rows=n begins with the newest n, or keep the result in a table with a primary key")
	}
	q.plan = &result.Plan{Offset: int(r.Offset.N), Limit: int(r.Limit.N), Encode: q.appendRow}
	names := &resultScope{scope: s, items: q.bound.items}
	defer func() {
		if names.expanded > maxExpansion {
			err = errExpansion
		}
	}()
	if r.Grouped {
		if err := names.group(q.plan, r); err != nil {
			return err
		}
	}
	for _, item := range q.bound.items {
		o, err := names.output(item, q.table.Schema())
		if err != nil {
			return err
		}
		q.outputs = append(q.outputs, o)
	}
	for _, o := range r.OrderBy {
		key, err := names.orderKey(o)
		if err != nil {
			return err
		}
		q.plan.Order = append(q.plan.Order, key)
	}
	if len(names.order) == len(r.OrderBy) {
		q.order = names.order
	}
	return nil
}
