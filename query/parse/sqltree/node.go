// Package sqltree has the trees to which PostgreSQL's dialect is translated: queries, writes and
// expressions in Kalam's dialect. String prints a tree for DuckDB, authorization and stored definitions.
// Built and Write pass it to the engine without parsing.
package sqltree

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// Node is an expression, a query or a part of one. It is immutable, so trees share nodes. Nil stands for
// an omitted part, and all methods accept it.
//
// Parentheses are nodes too, because the text of stored definitions must not change. The builder adds
// them wherever precedence requires.
type Node struct {
	Kind Kind
	Text string
	Args []*Node
	// Origin is the byte of the statement at which an Excerpt begins.
	Origin int
	// Implied marks a Cast of a number whose scale the translation has chosen; see package digits.
	Implied bool
	// Narrow marks a product of plain numerics, whose scale leaves less room than its operands have, and
	// the Cast of a rounding function, whose precision follows from its operand.
	Narrow bool
	size   int
}

// The constants that are keywords.
var (
	Null  = Constant.With("NULL")
	True  = Bool(true)
	False = Bool(false)
)

// Star is the * of a select list or of count(*).
var Star = Word.With("*")

// The keywords in the values of a write.
var (
	Default  = Word.With("DEFAULT")
	Excluded = Word.With("excluded")
)

// With returns a node. It omits the arguments that are nil.
func (k Kind) With(text string, args ...*Node) *Node {
	l := &layouts[k]
	n := &Node{Kind: k, Text: text, Args: make([]*Node, 0, len(args)), size: len(l.open) + len(text) + len(l.end)}
	for _, arg := range args {
		if arg != nil {
			n.Args, n.size = append(n.Args, arg), n.size+arg.size
		}
	}
	n.size += len(l.between) * max(len(n.Args)-1, 0)
	return n
}

// Of returns a node without a text, or nil if it would have no arguments.
func (k Kind) Of(args ...*Node) *Node {
	if !slices.ContainsFunc(args, func(n *Node) bool { return n != nil }) {
		return nil
	}
	return k.With("", args...)
}

// ImpliedCast returns a Cast that is Implied.
func ImpliedCast(to string, x *Node) *Node {
	n := Cast.With(to, x)
	n.Implied = true
	return n
}

// Int returns an integer constant.
func Int[T ~int | ~int32 | ~int64 | ~uint32](n T) *Node {
	return Constant.With(strconv.FormatInt(int64(n), 10))
}

// Bool returns true or false.
func Bool(b bool) *Node { return Constant.With(strconv.FormatBool(b)) }

// Chain joins any number of operands with an operator.
func Chain(op string, operands ...*Node) *Node {
	n := Infix.With(op, operands...)
	if len(n.Args) < 2 {
		return n.Arg(0)
	}
	return n
}

// Is reports whether n has a kind.
func (n *Node) Is(k Kind) bool { return n != nil && n.Kind == k }

// IsCall reports whether n is a call of one of some scalar functions.
func (n *Node) IsCall(names ...string) bool { return n.Is(Call) && slices.Contains(names, n.Text) }

// Arg returns an argument, or nil.
func (n *Node) Arg(i int) *Node {
	if i >= len(n.args()) {
		return nil
	}
	return n.Args[i]
}

func (n *Node) args() []*Node {
	if n == nil {
		return nil
	}
	return n.Args
}

// part returns the first argument of a kind, or nil.
func (n *Node) part(k Kind) *Node {
	for _, arg := range n.args() {
		if arg.Kind == k {
			return arg
		}
	}
	return nil
}

// Unwrap returns the first argument of n if n has a kind, and otherwise n itself.
func (n *Node) Unwrap(k Kind) (inner *Node, ok bool) {
	if !n.Is(k) {
		return n, false
	}
	return n.Arg(0), true
}

// ungrouped returns n without its parentheses.
func (n *Node) ungrouped() *Node {
	for n.Is(Group) && len(n.Args) == 1 {
		n = n.Args[0]
	}
	return n
}

// Size estimates the length of the text in constant time. It also bounds the work of the other
// methods, which visit a shared node once for each use.
func (n *Node) Size() int {
	if n == nil {
		return 0
	}
	return n.size
}

// Equal compares two trees.
func (n *Node) Equal(o *Node) bool {
	return n == o || n != nil && o.Is(n.Kind) && n.size == o.size && n.Text == o.Text && slices.EqualFunc(n.Args, o.Args, (*Node).Equal)
}

// Contains reports whether any node of the tree satisfies a test.
func (n *Node) Contains(test func(*Node) bool) bool {
	return n != nil && (test(n) || slices.ContainsFunc(n.Args, func(arg *Node) bool { return arg.Contains(test) }))
}

// Calls reports whether the tree calls one of some scalar functions.
func (n *Node) Calls(names ...string) bool {
	return n.CallsAny(func(name string) bool { return slices.Contains(names, name) })
}

// CallsAny reports whether the tree calls a scalar function whose name satisfies a test.
func (n *Node) CallsAny(test func(name string) bool) bool {
	return n.Contains(func(n *Node) bool {
		if n.Kind != Opaque && (n.Kind != Excerpt || n.Arg(0) != nil) {
			return n.Kind == Call && test(n.Text)
		}
		var last parse.Token
		for t := range parse.Tokens(n.Text) {
			if t.IsSymbol("(") && last.Name() != "" && test(strings.ToLower(last.Name())) {
				return true
			}
			last = t
		}
		return false
	})
}

// Rewrite applies f to all nodes, from the leaves to the root. It does not visit what f returns.
func (n *Node) Rewrite(f func(*Node) *Node) *Node {
	if n == nil {
		return nil
	}
	return f(n.MapArgs(func(arg *Node) *Node { return arg.Rewrite(f) }))
}

// MapArgs replaces the arguments of n. It returns n itself if none changes.
func (n *Node) MapArgs(f func(*Node) *Node) *Node {
	args, changed := make([]*Node, 0, 8), false
	for _, old := range n.Args {
		arg := f(old)
		changed = changed || arg != old
		if arg.Is(splice) {
			args = append(args, arg.Args...)
		} else {
			args = append(args, arg)
		}
	}
	if !changed {
		return n
	}
	next := n.Kind.With(n.Text, args...)
	next.Implied, next.Narrow = n.Implied, n.Narrow
	return next
}
