package policy

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
)

// unnested returns the argument of n if that is a call of unnest.
func unnested(n expr.Node) expr.Node {
	if call, ok := n.(expr.Call); ok && call.Name == "unnest" && len(call.Args) == 1 {
		return call.Args[0]
	}
	return nil
}

// among converts a bound parse.AmongCall to IN with a list. With checks, the list has one unknown element.
func among(t *catalog.Table, call expr.Call, checks bool) (expr.Node, error) {
	in, item := expr.In{X: call.Args[0]}, call.Args[1]
	var lists []expr.Node
	expr.Rewrite(item, func(n expr.Node) expr.Node {
		if list := unnested(n); list != nil {
			lists = append(lists, list)
		}
		return n
	})
	if len(lists) == 0 {
		return expr.Binary{Op: "=", L: in.X, R: item}, nil
	}
	list, of, err := constantOf(t, lists[0])
	var elements []datum.Value
	switch {
	case err != nil:
		return nil, err
	case len(lists) > 1 || of.Kind != datum.List:
		return nil, problem.New(problem.Unsupported, "a subquery of a policy can unnest one list, which must not depend on the row").
			WithHint("write x = ANY (list)")
	case checks:
		elements = []datum.Value{{}}
	case list.IsNull() || len(list.List()) == 0:
		return truth(false), nil
	case len(list.List()) > maxListed:
		return nil, problem.New(problem.TooExpensive, "a policy can unnest at most %d elements", maxListed)
	default:
		elements = list.List()
	}
	for _, v := range elements {
		in.List = append(in.List, folded(t, expr.Rewrite(item, func(n expr.Node) expr.Node {
			if unnested(n) != nil {
				return expr.Cast{X: expr.Literal{Value: v}, Type: of.Base()}
			}
			return n
		})))
	}
	return in, nil
}
