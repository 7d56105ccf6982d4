package sqltree

import "kalamlog.dev/kalam/query/routine/callback"

// Callback returns a call of callback.Function, which must be the operand of a cast.
func Callback(target string, args ...*Node) *Node {
	return Call.With(callback.Function, append([]*Node{String.With(target)}, args...)...)
}

// Target returns the target of a Callback, and "" for other nodes.
func (n *Node) Target() string {
	if !n.IsCall(callback.Function) {
		return ""
	}
	return n.Args[0].Text
}

// HasEffects reports whether the tree has a Callback with effects.
func (n *Node) HasEffects() bool {
	return n.Contains(func(n *Node) bool { return callback.HasEffects(n.Target()) })
}

// Replace returns the tree with the results of f for the outermost nodes for which that is not nil.
func (n *Node) Replace(f func(*Node) *Node) *Node {
	if n == nil {
		return nil
	}
	if other := f(n); other != nil {
		return other
	}
	return n.MapArgs(func(arg *Node) *Node { return arg.Replace(f) })
}

// Conjuncts returns the operands of a condition's AND.
func (n *Node) Conjuncts() (all []*Node) {
	inner := n.ungrouped()
	if n != nil && (!inner.Is(Infix) || inner.Text != "AND") {
		return []*Node{n}
	}
	for _, arg := range inner.args() {
		all = append(all, arg.Conjuncts()...)
	}
	return all
}
