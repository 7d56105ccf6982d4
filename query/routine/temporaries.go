package routine

import (
	"strings"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// operands has the index of a parameter for each time that a statement copies it into a new array or
// JSON value. That takes many times the memory of the result, so checking only the result is too late.
type operands []int

// collect adds the operands in n, which may be nil. copied tells that the value of n is one.
func (o *operands) collect(n *sqltree.Node, copied bool) {
	if n == nil {
		return
	}
	if number := n.ParamNumber(); number > 0 && copied {
		*o = append(*o, number-1)
	}
	passes := n.Is(sqltree.Cast) || n.Is(sqltree.Group) || n.IsCall("coalesce", "pg_numeric_fit")
	for _, x := range n.Args {
		o.collect(x, copied && passes || n.IsCall("pg_array_cat", "jsonb_concat", "pg_json_build_array", "pg_json_build_object"))
	}
}

// check fails if the estimated temporary values take more than limit bytes.
func (o *operands) check(params []datum.Value, limit int) error {
	const copies, perMember = 3, 128
	bytes := 0
	for _, i := range *o {
		if i >= len(params) { // running the statement reports it
			continue
		}
		v, members := params[i], 0
		if v.Kind() == datum.List {
			members = len(v.List())
		} else if v.Kind().IsJSON() {
			members = strings.Count(v.RawString(), ",")
		}
		if bytes += copies*v.Size() + perMember*members; bytes > limit {
			return problem.New(problem.OutOfMemory, "building this array or JSON value needs more than the %s that a routine can take", size.Bytes(limit)).
				WithHint("keep the elements in a table")
		}
	}
	return nil
}
