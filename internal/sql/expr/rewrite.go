package expr

// Rewrite returns a copy of the tree with fn applied to every node, children first. A nil node
// stays nil.
func Rewrite(n Node, fn func(Node) Node) Node {
	if n == nil {
		return nil
	}
	return fn(MapChildren(n, func(child Node) Node { return Rewrite(child, fn) }))
}

// MapChildren returns n with fn applied to each of its children, which may be nil.
func MapChildren(n Node, fn func(Node) Node) Node {
	switch x := n.(type) {
	case Unary:
		x.X = fn(x.X)
		return x
	case Binary:
		x.L, x.R = fn(x.L), fn(x.R)
		return x
	case In:
		x.X, x.List = fn(x.X), mapAll(x.List, fn)
		return x
	case Between:
		x.X, x.Low, x.High = fn(x.X), fn(x.Low), fn(x.High)
		return x
	case Case:
		whens := make([]When, len(x.Whens))
		for i, w := range x.Whens {
			whens[i] = When{Cond: fn(w.Cond), Then: fn(w.Then)}
		}
		x.Operand, x.Whens, x.Else = fn(x.Operand), whens, fn(x.Else)
		return x
	case Cast:
		x.X = fn(x.X)
		return x
	case Call:
		x.Args = mapAll(x.Args, fn)
		return x
	case Probe:
		x.Args = mapAll(x.Args, fn)
		return x
	case Array:
		x.Elems = mapAll(x.Elems, fn)
		return x
	}
	return n
}

func mapAll(ns []Node, fn func(Node) Node) []Node {
	out := make([]Node, len(ns))
	for i, n := range ns {
		out[i] = fn(n)
	}
	return out
}

// Replace returns a copy of the tree in which every node for which by returns a replacement, not
// nil, is replaced by it. It tries a node before its children, and does not look into replacements.
func Replace(n Node, by func(Node) Node) Node {
	if n == nil {
		return nil
	}
	if r := by(n); r != nil {
		return r
	}
	return MapChildren(n, func(child Node) Node { return Replace(child, by) })
}

// Rename returns a copy of n in which references to the column name refer to the column to.
func Rename(n Node, name, to string) Node {
	return Rewrite(n, func(n Node) Node {
		if c, ok := n.(Column); ok && c.Name == name {
			return Column{Name: to}
		}
		return n
	})
}

// ColumnsIn returns the names of the columns that an expression uses.
func ColumnsIn(n Node) []string {
	var names []string
	Rewrite(n, func(n Node) Node {
		if c, ok := n.(Column); ok {
			names = append(names, c.Name)
		}
		return n
	})
	return names
}

// RenameCalls replaces the calls of one function with calls of another.
func RenameCalls(n Node, from, to string) Node {
	return Rewrite(n, func(n Node) Node {
		if f, ok := n.(Call); ok && f.Name == from {
			f.Name = to
			return f
		}
		return n
	})
}
