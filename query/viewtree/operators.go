package viewtree

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// describe returns the line of an operator, and defines the columns that it adds. An operator that only
// computes columns has no line, because their expressions appear where they are used.
func (t *tree) describe(n *dataflow.Node, c columns) (l line) {
	switch n.Op {
	case dataflow.Source:
		return t.source(n, c)
	case dataflow.Unit:
		return line{"constant", []string{"one row"}}
	case dataflow.Filter:
		return line{"filter", []string{c.expression(n.Where)}}
	case dataflow.Project:
		for _, column := range n.Columns {
			c.define(column.Name, cmp.Or(c.expression(column.Expr), c[column.Name]))
		}
	case dataflow.Union:
		return line{"union", []string{"all rows of both inputs"}}
	case dataflow.InnerJoin, dataflow.LeftJoin, dataflow.MarkJoin:
		return c.join(n)
	case dataflow.Group:
		return line{"group", []string{labeled("by", c.list(n.Keys)), listOf(n.Aggregates, c.aggregate)}}
	case dataflow.Collect: // its Group names the aggregates, and has the state
	case dataflow.Window:
		return c.window(n)
	case dataflow.AsOf:
		c.define(n.Only, "match")
		return c.asOf(n)
	case dataflow.Top:
		c.define(n.Name, "row_number()")
		return line{fmt.Sprint("top ", n.Limit), []string{labeled("per", c.list(n.Keys)), labeled("order by", c.order(n.Order))}}
	case dataflow.Expand:
		function := "unnest("
		if len(n.Keys) > 1 {
			function = "generate_series("
		}
		return line{"expand", []string{c.define(n.Name, function+c.list(n.Keys)+")")}}
	case dataflow.Temporal:
		return line{"time filter", []string{listOf(n.Bounds, c.bound)}}
	case dataflow.Tick:
		return line{"current date", []string{c.define(n.Name, clock(n.Clock))}}
	case dataflow.Admit:
		return line{"watermark", []string{"event time " + c.instant(n.Bounds[0])}}
	case dataflow.Freeze:
		return line{"freeze", []string{"ignores changes once the watermark passes " + c.instant(n.Bounds[0])}}
	}
	return l
}

// keepsState reports whether the size of an operator's state is of interest even if it is zero.
func keepsState(n *dataflow.Node) bool {
	return slices.Contains([]dataflow.Op{
		dataflow.InnerJoin, dataflow.LeftJoin, dataflow.MarkJoin, dataflow.Group, dataflow.Top, dataflow.Temporal, dataflow.Window, dataflow.AsOf,
	}, n.Op)
}

func (c columns) join(n *dataflow.Node) line {
	name, keys := string(n.Op), c.joinKeys(n)
	if n.Op == dataflow.MarkJoin {
		name = "exists join"
		c.define(n.Name, "exists("+keys+")")
	}
	if keys == "" && n.Interval == nil {
		name, keys = strings.Replace(name, "join", "cross join", 1), "no key"
	}
	times := listOf(n.Interval, func(b dataflow.Bound) string { return c[b.Column] })
	return line{name, []string{keys, labeled("time range of", times), labeled("where", c.expression(n.Where))}}
}

func (c columns) joinKeys(n *dataflow.Node) string {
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

func (c columns) asOf(n *dataflow.Node) line {
	comparison := ">"
	if n.Order[0].Desc {
		comparison = "<"
	}
	if !n.Strict {
		comparison += "="
	}
	return line{"asof join", []string{c.joinKeys(n), fmt.Sprintf("nearest with %s %s %s", c[n.Order[0].Column], comparison, c[n.RightOrder[0].Column])}}
}

func (c columns) window(n *dataflow.Node) line {
	l := line{"window", []string{labeled("per", c.list(n.Keys)), labeled("order by", c.order(n.Order)), listOf(n.Calls, c.call)}}
	if n.Reverse {
		l.name = "reverse window"
	}
	return l
}

func (c columns) call(f dataflow.Call) string {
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

func (c columns) aggregate(a dataflow.Aggregate) string {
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

func (c columns) bound(b dataflow.Bound) string {
	text := c.instant(b)
	if b.Clock != nil {
		text += " on " + clock(b.Clock)
	}
	if b.Leaves {
		return "until " + text
	}
	return "from " + text
}

func clock(c *dataflow.Clock) string { return "clock(" + listOf(c.Steps, clockStep) + ")" }

func clockStep(s dataflow.ClockStep) string {
	const day = calendar.MicrosPerDay
	return string(s.Op) + " " + cmp.Or(s.Zone, datum.IntervalOf(int32(s.Months), int32(s.Micros/day), s.Micros%day).String())
}
