package bind

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// asOf returns the right input of an ASOF JOIN as a lateral subquery, which has the conditions of the
// join and keeps the nearest row.
func (b *binder) asOf(f *parse.Relation, right relation, on []*plan.Condition) relation {
	if !b.Stored {
		refuse("it uses an ASOF JOIN")
	} else if f.Full || f.Preserved == f.Right {
		refuse("it uses an ASOF RIGHT or FULL JOIN")
	}
	if len(f.Using) > 0 { // the last column is the time
		equal, _ := on[len(on)-1].Node.(expr.Binary)
		on[len(on)-1] = b.conditions(expr.Binary{Op: ">=", L: equal.L, R: equal.R})[0]
	}
	right.add(&plan.Join{On: on})
	var order []plan.Order
	for _, c := range on {
		if c.Reads.Within(right.Produces) {
			continue
		}
		if x, ok := b.Comparison(c.Node, right.Produces); !ok {
			refuse("an ASOF JOIN can only compare values of its two sides with =, <, <=, > or >=")
		} else if x.Op != "=" {
			order = append(order, plan.Order{Column: b.project(&right, x.L), Desc: x.Op[0] == '<'})
		}
	}
	if len(order) != 1 {
		refuse("an ASOF JOIN needs exactly one inequality")
	}
	right.add(&plan.Sort{Order: order})
	right.add(&plan.Limit{Count: b.scalar(expr.Literal{Value: datum.IntOf(datum.BigInt, 1)}), Offset: b.scalar(expr.Literal{})})
	return right
}
