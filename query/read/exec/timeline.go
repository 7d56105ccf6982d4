package exec

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/plan"
)

// Timeline finds when a condition outside of a plan, such as that of a Guard, changes for a row. It is not safe
// for concurrent use.
type Timeline struct {
	clockUse
	row timedRow
}

// timedRow is a row that is followed by the values of some calls of the clock.
type timedRow struct {
	datum.Row
	width   int
	calls   []expr.Call
	session expr.Session
}

func (r *timedRow) Column(i int) datum.Value {
	if i < r.width {
		return r.Row.Column(i)
	}
	v, _, _ := r.session.Call(r.calls[i-r.width]) // the condition is valid
	return v
}

// NewTimeline returns the Timeline of a condition on rows with the given fields.
func NewTimeline(condition expr.Node, fields []datum.Field) *Timeline {
	l, uses := &Timeline{row: timedRow{width: len(fields)}}, &clockUses{}
	add := func(t datum.Type) expr.Node {
		ref := plan.Ref(plan.Column(len(uses.fields)))
		uses.fields = append(uses.fields, datum.Field{Name: ref.(expr.Column).Name, Type: t}) //nolint:forcetypeassert // see Ref
		return ref
	}
	for _, f := range fields {
		add(f.Type)
	}
	condition = expr.Rewrite(condition, func(n expr.Node) expr.Node {
		switch x := n.(type) {
		case expr.Column:
			place := slices.IndexFunc(fields, func(f datum.Field) bool { return strings.EqualFold(f.Name, x.Name) })
			l.opaque = l.opaque || place < 0
			return plan.Ref(plan.Column(max(place, 0)))
		case expr.Call:
			if builtin.FunctionKindOf(x.Name) == funckind.Clock {
				place := len(uses.fields)
				l.row.calls, uses.timed = append(l.row.calls, x), uses.timed.With(plan.Column(place))
				return add(datum.TypeOf(l.row.Column(place)))
			}
		}
		return n
	})
	uses.monotonic = uses.timed
	uses.split(condition, &l.clockUse)
	return l
}

// NextChange returns the first time after now at which the condition may have another value for a row, or
// else horizon. It reports false if that can happen at any time.
func (l *Timeline) NextChange(row datum.Row, now, horizon int64) (_ int64, known bool) {
	l.row.Row = row
	for _, part := range l.parts {
		valueAt := func(t int64) (datum.Value, error) {
			l.row.session.Now = t
			return part.Eval(&l.row)
		}
		if part.Type().Kind != datum.Bool && isContinuous(valueAt, now) {
			return horizon, false
		}
		var err error
		if horizon, err = nextChange(valueAt, now, horizon); err != nil {
			return horizon, false
		}
	}
	return horizon, !l.opaque
}
