package jsonpath

import (
	"cmp"
	"errors"
	"strings"

	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// truth is the result of a predicate. AND is the minimum, and OR the maximum.
type truth int

const (
	no truth = iota
	unknown
	yes
)

func truthOf(holds bool) truth {
	if holds {
		return yes
	}
	return no
}

func (e *evaluator) test(n *node) (truth, error) {
	result, err := e.decide(n)
	if errors.Is(err, errSuppressible) {
		return unknown, nil
	}
	return result, err
}

func (e *evaluator) decide(n *node) (truth, error) {
	if n.op == "exists" {
		found, err := e.exists(n.args[0])
		return truthOf(found), err
	}
	if !n.args[0].isPredicate() {
		return e.anyPair(n)
	}
	left, err := e.test(n.args[0])
	switch {
	case err != nil, n.op == "&&" && left == no, n.op == "||" && left == yes:
		return left, err
	case n.op == "!":
		return yes - left, nil
	case n.op == "is unknown":
		return truthOf(left == unknown), nil
	}
	right, err := e.test(n.args[1])
	if n.op == "&&" {
		return min(left, right), err
	}
	return max(left, right), err
}

// anyPair tests all pairs of the operands' items. In a lax path a pair that holds outweighs an unknown
// one, and in a strict path it does not.
func (e *evaluator) anyPair(n *node) (result truth, _ error) {
	left, err := e.collect(n.args[0], true)
	if err != nil {
		return unknown, err
	}
	right, err := e.collect(n.args[1], n.op != "starts with")
	if err != nil {
		return unknown, err
	}
	for _, x := range left {
		for _, y := range right {
			one, err := e.testPair(n, x, y)
			if err != nil || one == yes && e.lax || one == unknown && !e.lax {
				return one, err
			}
			result = max(result, one)
		}
	}
	return result, nil
}

func (e *evaluator) testPair(n *node, x, y item) (truth, error) {
	if err := e.spend(itemBytes + len(x.json) + len(y.json)); err != nil {
		return unknown, err
	}
	switch onStrings := n.op == "starts with" || n.op == "like_regex"; {
	case onStrings && (!x.isString() || !y.isString()):
		return unknown, nil
	case n.op == "starts with":
		return truthOf(strings.HasPrefix(jsonscan.Unquote(x.json), jsonscan.Unquote(y.json))), nil
	case n.op == "like_regex":
		matches, err := e.Matches(jsonscan.Unquote(x.json), jsonscan.Unquote(y.json), n.text)
		return truthOf(matches), err
	case (x.json == "null") != (y.json == "null"):
		return truthOf(n.op == "!="), nil
	}
	order, ok, err := e.compare(x, y)
	switch {
	case !ok:
		return unknown, err
	case n.op == "!=":
		return truthOf(order != 0), nil
	}
	return truthOf(strings.Contains(n.op, "<=>"[order+1:order+2])), nil
}

// compare orders two scalars of one type.
func (e *evaluator) compare(x, y item) (order int, ok bool, _ error) {
	switch {
	case x.moment != nil && y.moment != nil:
		return x.moment.compare(y.moment)
	case x.moment != nil, y.moment != nil, jsonscan.IsContainer(x.json), jsonscan.TypeName(x.json) != jsonscan.TypeName(y.json):
		return 0, false, nil
	case x.isString():
		return strings.Compare(jsonscan.Unquote(x.json), jsonscan.Unquote(y.json)), true, nil
	case !isNumber(x.json): // false precedes true
		return strings.Compare(x.json, y.json), true, nil
	}
	left, leftErr := e.number(x)
	right, err := e.number(y)
	if err := cmp.Or(leftErr, err); err != nil {
		return 0, false, err
	}
	return left.value.Cmp(right.value), true, nil
}
