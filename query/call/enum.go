package call

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
)

// ResolveType replaces the name of an enum in t by its definition. If there is none, it returns t
// with an error.
func (c *Call) ResolveType(t datum.Type) (datum.Type, error) {
	name := t.BaseEnum()
	if name == nil || name.Labels != nil {
		return t, nil
	}
	if c.Types != nil {
		if e := authorize.For(c.Catalog(c.Types), c.Caller).ResolveEnum(c.Namespace, name); e != nil {
			return t.WithEnum(e), nil
		}
	}
	return t, name.Unknown()
}

// ResolveCast applies ResolveType to n if it is a cast. Compiling n reports an unknown name.
func (c *Call) ResolveCast(n expr.Node) expr.Node {
	cast, ok := n.(expr.Cast)
	if !ok || cast.Type.BaseEnum() == nil {
		return n
	}
	cast.Type, _ = c.ResolveType(cast.Type)
	return cast
}
