package expr

import (
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Extend returns n in a form that every function for compiling accepts with all immutable functions of
// PostgreSQL's dialect. It is for the places that cannot leave an expression to DuckDB. The others prefer
// DuckDB for these functions, because it is faster and has the node's own time zones. n may be nil.
func Extend(n Node) Node {
	return Rewrite(n, func(n Node) Node {
		if call, ok := n.(Call); ok && isExtended(call) {
			return Call{Name: inView, Args: []Node{n}}
		}
		return n
	})
}

// ExtendsExactly reports whether Extend gives n exactly the results that it has in DuckDB.
func ExtendsExactly(n Node) bool {
	exact := true
	Rewrite(n, func(n Node) Node {
		if call, ok := n.(Call); ok && (builtin.NeedsQuery(call.Name) || builtin.IsZoned(call.Name) || call.Name == "timezone") {
			exact = false
		}
		return n
	})
	return exact
}

func isExtended(n Call) bool {
	return strings.HasPrefix(n.Name, eachPrefix) || n.Name == RecordFunction || builtin.IsExtended(n.Name)
}

// Since returns the feature version that all nodes need before n is stored outside a view. n may be nil.
func Since(n Node) (since feature.Version) {
	Rewrite(n, func(n Node) Node {
		if call, ok := n.(Call); ok && isExtended(call) {
			since = max(since, feature.Conversions)
		} else if ok {
			since = max(since, builtin.Since(call.Name))
		}
		return n
	})
	return since
}

// WithLocalZones replaces the conversions of constants between time zones with their results, by the
// rules of this node. They then equal those of a query.
func WithLocalZones(n Node) Node {
	return Rewrite(n, func(n Node) Node {
		if call, _ := n.(Call); !builtin.IsZoned(call.Name) {
			return n
		}
		p, err := CompileLocal(n, nil)
		if err != nil {
			return n
		}
		v, err := p.Eval(datum.Values(nil))
		if err != nil {
			return n
		}
		return Cast{X: Literal{Value: v}, Type: p.Type()}
	})
}
