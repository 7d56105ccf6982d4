package viewtree

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// describe returns the line of an operator, and defines the columns that it adds. An operator that only
// computes columns has no line, because their expressions appear where they are used.
func (t *tree) describe(n *flowplan.Node, c columns) (l line) {
	switch n.Op {
	case flowplan.Source:
		return t.source(n, c)
	case flowplan.Unit:
		return line{"constant", []string{"one row"}}
	case flowplan.Filter:
		return line{"filter", []string{c.expression(n.Where)}}
	case flowplan.Project:
		for _, column := range n.Columns {
			c.define(column.Name, cmp.Or(c.expression(column.Expr), c[column.Name]))
		}
	case flowplan.Union:
		return line{"union", []string{"all rows of both inputs"}}
	case flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin:
		return c.join(n)
	case flowplan.Group:
		return line{"group", []string{labeled("by", c.list(n.Keys)), listOf(n.Aggregates, c.aggregate)}}
	case flowplan.Collect: // its Group names the aggregates, and has the state
	case flowplan.Window:
		return c.window(n)
	case flowplan.AsOf:
		c.define(n.Only, "match")
		return c.asOf(n)
	case flowplan.Top:
		c.define(n.Name, "row_number()")
		return line{fmt.Sprint("top ", n.Limit), []string{labeled("per", c.list(n.Keys)), labeled("order by", c.order(n.Order))}}
	case flowplan.Expand:
		function := "unnest("
		if len(n.Keys) > 1 {
			function = "generate_series("
		}
		return line{"expand", []string{c.define(n.Name, function+c.list(n.Keys)+")")}}
	case flowplan.Temporal:
		return line{"time filter", []string{listOf(n.Bounds, c.bound)}}
	case flowplan.Tick:
		return line{"current date", []string{c.define(n.Name, clock(n.Clock))}}
	case flowplan.Admit:
		return line{"watermark", []string{"event time " + c.instant(n.Bounds[0])}}
	case flowplan.Freeze:
		return line{"freeze", []string{"ignores changes once the watermark passes " + c.instant(n.Bounds[0])}}
	}
	return l
}

// keepsState reports whether the size of an operator's state is of interest even if it is zero.
func keepsState(n *flowplan.Node) bool {
	return slices.Contains([]flowplan.Op{
		flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin, flowplan.Group, flowplan.Top, flowplan.Temporal, flowplan.Window, flowplan.AsOf,
	}, n.Op)
}

func (c columns) join(n *flowplan.Node) line {
	name, keys := string(n.Op), c.joinKeys(n)
	if n.Op == flowplan.MarkJoin {
		name = "exists join"
		c.define(n.Name, "exists("+keys+")")
	}
	if keys == "" && n.Interval == nil {
		name, keys = strings.Replace(name, "join", "cross join", 1), "no key"
	}
	times := listOf(n.Interval, func(b flowplan.Bound) string { return c[b.Column] })
	return line{name, []string{keys, labeled("time range of", times), labeled("where", c.expression(n.Where))}}
}

func (c columns) joinKeys(n *flowplan.Node) string {
	all := make([]string, len(n.Keys))
	for i, key := range n.Keys {
		equals := " = "
		if slices.Contains(n.NullSafe, i) {
			equals = " IS NOT DISTINCT FROM "
		}
		all[i] = c[key] + equals + c[n.RightKeys[i]]
	}
	return strings.Join(all, " AND ")
}

func (c columns) asOf(n *flowplan.Node) line {
	comparison := ">"
	if n.Order[0].Desc {
		comparison = "<"
	}
	if !n.Strict {
		comparison += "="
	}
	return line{"asof join", []string{c.joinKeys(n), fmt.Sprintf("nearest with %s %s %s", c[n.Order[0].Column], comparison, c[n.RightOrder[0].Column])}}
}

func (c columns) window(n *flowplan.Node) line {
	l := line{"window", []string{labeled("per", c.list(n.Keys)), labeled("order by", c.order(n.Order)), listOf(n.Calls, c.call)}}
	if n.Reverse {
		l.name = "reverse window"
	}
	return l
}

func (c columns) call(f flowplan.Call) string {
	arg := c[f.Arg]
	if f.Rows > 0 && !f.Moving {
		arg += fmt.Sprint(", ", f.Rows)
	}
	text := c.define(f.Name, f.Func+"("+arg+")")
	switch {
	case f.Limit > 0:
		return fmt.Sprint(text, " up to ", f.Limit)
	case len(f.Start) > 0:
		return text + " from " + c.list(f.Start)
	case f.Moving:
		return fmt.Sprint(text, " from ", f.Rows, " preceding")
	}
	return text
}

func (c columns) aggregate(a flowplan.Aggregate) string {
	function, arg := a.Func, cmp.Or(c[a.Arg], "*")
	if a.Distinct {
		arg = "DISTINCT " + arg
	}
	switch extreme := function == "first" && len(a.Order) == 1 && a.Order[0].Column == a.Arg; {
	case extreme && a.Order[0].Desc:
		function = "max"
	case extreme:
		function = "min"
	default:
		arg += labeled(" ORDER BY", c.order(a.Order))
	}
	return c.define(a.Name, function+"("+arg+")")
}

func (c columns) bound(b flowplan.Bound) string {
	text := c.instant(b)
	if b.Clock != nil {
		text += " on " + clock(b.Clock)
	}
	if b.Leaves {
		return "until " + text
	}
	return "from " + text
}

func clock(c *flowplan.Clock) string { return "clock(" + listOf(c.Steps, clockStep) + ")" }

func clockStep(s flowplan.ClockStep) string {
	const day = calendar.MicrosPerDay
	return string(s.Op) + " " + cmp.Or(s.Zone, datum.IntervalOf(int32(s.Months), int32(s.Micros/day), s.Micros%day).String())
}
