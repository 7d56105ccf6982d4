package jsonpath

import (
	"cmp"
	"errors"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// Input is what a path is applied to.
type Input struct {
	Document, Variables string // in the normal form of JSONB
	Silent              bool   // suppress the errors that depend on the document
	Budget              *meter.Budget
	// Matches implements like_regex.
	Matches func(text, pattern, flags string) (bool, error)
}

// Query returns the items of a path as JSON. If an error is suppressed, they are those that preceded it.
func (p *Path) Query(in Input) (found []string, _ error) {
	_, err := p.run(in, func(e *evaluator) error {
		return e.each(p.root, func(x item) error {
			found = append(found, x.json)
			return in.Budget.Spend(datum.Cost{Steps: int64(len(x.json)), Bytes: int64(len(x.json)) + itemBytes})
		})
	})
	return found, err
}

// Exists returns whether a path has an item, or NULL if an error is suppressed.
func (p *Path) Exists(in Input) (datum.Value, error) {
	var exists bool
	ok, err := p.run(in, func(e *evaluator) (err error) {
		exists, err = e.exists(p.root)
		return err
	})
	if !ok {
		return datum.Value{}, err
	}
	return datum.BoolOf(exists), nil
}

// Match returns the result of a path that is a predicate.
func (p *Path) Match(in Input) (datum.Value, error) {
	found, err := p.Query(in)
	switch only := strings.Join(found[:min(len(found), 2)], ","); {
	case err == nil && (only == "true" || only == "false"):
		return datum.BoolOf(only == "true"), nil
	case err != nil || only == "null" || in.Silent:
		return datum.Value{}, err
	}
	return datum.Value{}, invalid("22038", "single boolean result is expected")
}

func (p *Path) run(in Input, f func(*evaluator) error) (ok bool, _ error) {
	if !strings.HasPrefix(in.Variables, "{") {
		return false, invalid("22023", `"vars" argument is not an object`)
	}
	err := f(&evaluator{Input: in, lax: !p.strict, lenient: !p.strict})
	if in.Silent && errors.Is(err, errSuppressible) {
		return false, nil
	}
	return err == nil, err
}

var (
	// errSuppressible is the cause of the errors that make a predicate unknown.
	errSuppressible = errors.New("jsonpath: the document does not fit the path")
	errFound        = errors.New("jsonpath: an item exists")
)

func suppressible(state, format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...).WithState(state).Because(errSuppressible)
}

type item struct {
	json   string
	moment *moment // or nil
}

const itemBytes = 64

func integer(n int) item { return item{json: strconv.Itoa(n)} }

func (x item) isArray() bool { return x.json[0] == '[' }

func (x item) isObject() bool { return x.json[0] == '{' }

func (x item) isString() bool { return x.json[0] == '"' && x.moment == nil }

// receiver takes the items of a node one by one.
type receiver = func(item) error

type evaluator struct {
	Input
	lax     bool
	lenient bool // a missing member or element is no error
	current item // of the innermost filter
	last    int  // of the innermost subscript
	objects int  // that keyvalue has numbered
}

func (e *evaluator) spend(steps int) error { return e.Budget.Spend(datum.Cost{Steps: int64(steps)}) }

// structural returns the error for an item that lacks what an accessor selects.
func (e *evaluator) structural(state, format string, args ...any) error {
	if e.lenient {
		return nil
	}
	return suppressible(state, format, args...)
}

// members returns those of a container, or a scalar as the only one.
func (e *evaluator) members(x item) ([]jsonscan.Member, error) {
	if err := e.spend(itemBytes + 8*len(x.json)); err != nil {
		return nil, err
	}
	return jsonscan.MembersOf(x.json), nil
}

func (e *evaluator) eachMember(x item, yield receiver) error {
	all, err := e.members(x)
	for i := 0; err == nil && i < len(all); i++ {
		err = yield(item{json: all[i].Raw})
	}
	return err
}

// unwrapping passes the elements of an array in its place, unless the path is strict.
func (e *evaluator) unwrapping(yield receiver) receiver {
	return func(x item) error {
		if e.lax && x.isArray() {
			return e.eachMember(x, yield)
		}
		return yield(x)
	}
}

func (e *evaluator) collect(n *node, unwrap bool) (all []item, _ error) {
	add := func(x item) error {
		all = append(all, x)
		return e.spend(4 * itemBytes)
	}
	if unwrap {
		add = e.unwrapping(add)
	}
	err := e.each(n, add)
	return all, err
}

// exists stops at the first item, unless a later error matters.
func (e *evaluator) exists(n *node) (found bool, _ error) {
	err := e.each(n, func(item) error {
		found = true
		if e.lax {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return true, nil
	}
	return found, err
}

func (e *evaluator) each(n *node, yield receiver) error {
	if err := e.spend(itemBytes); err != nil {
		return err
	}
	switch {
	case n.isAccessor():
		access := func(x item) error { return e.access(n, x, yield) }
		if n.op == key || n.op == anyKey || n.op == filter || n.op == method && n.text != "size" && n.text != "type" {
			access = e.unwrapping(access)
		}
		return e.each(n.args[0], access)
	case n.isPredicate():
		result, err := e.test(n)
		if err != nil {
			return err
		}
		return yield(item{json: [...]string{"false", "null", "true"}[result]})
	case n.op == literal:
		return yield(item{json: n.text})
	case n.op == "$":
		return yield(item{json: e.Document})
	case n.op == "@":
		return yield(e.current)
	case n.op == "last":
		return yield(integer(e.last))
	case n.op == variable:
		value, err := e.member(item{json: e.Variables}, n.text)
		if value.json == "" {
			return cmp.Or(err, invalid("42704", "could not find jsonpath variable %q", n.text))
		}
		return yield(value)
	case len(n.args) == 1:
		return e.signed(n, yield)
	}
	return e.arithmetic(n, yield)
}

// member returns the zero item if an object lacks a key.
func (e *evaluator) member(object item, name string) (item, error) {
	all, err := e.members(object)
	if i := slices.IndexFunc(all, func(m jsonscan.Member) bool { return m.Name == name }); i >= 0 {
		return item{json: all[i].Raw}, nil
	}
	return item{}, err
}

func (e *evaluator) access(n *node, x item, yield receiver) error {
	switch {
	case n.op == key && x.isObject():
		value, err := e.member(x, n.text)
		if value.json == "" {
			return cmp.Or(err, e.structural("2203A", "JSON object does not contain key %q", n.text))
		}
		return yield(value)
	case n.op == key:
		return e.structural("2203A", "jsonpath member accessor can only be applied to an object")
	case n.op == anyKey && x.isObject(), n.op == anyIndex && x.isArray():
		return e.eachMember(x, yield)
	case n.op == anyKey:
		return e.structural("2203C", "jsonpath wildcard member accessor can only be applied to an object")
	case (n.op == anyIndex || n.op == indexes) && !x.isArray() && !e.lax:
		return e.structural("22039", "jsonpath array accessor can only be applied to an array")
	case n.op == anyIndex:
		return yield(x)
	case n.op == indexes:
		return e.elements(n.args[1:], x, yield)
	case n.op == levels:
		defer func(outer bool) { e.lenient = outer }(e.lenient)
		e.lenient = true
		return e.descend(x, 0, levelOf(n.args[1]), levelOf(n.args[2]), yield)
	case n.op == method:
		return e.method(n, x, yield)
	}
	outer := e.current
	e.current = x
	result, err := e.test(n.args[1])
	e.current = outer
	if err != nil || result != yes {
		return err
	}
	return yield(x)
}

func levelOf(n *node) int {
	if level, err := strconv.Atoi(n.text); err == nil {
		return level
	}
	return math.MaxInt
}

// descend passes x and all within it that lie between two levels. The level "last" stands for all scalars.
func (e *evaluator) descend(x item, level, first, last int, yield receiver) error {
	isScalar := !jsonscan.IsContainer(x.json)
	if level >= first || first == math.MaxInt && last == first && isScalar && level > 0 {
		if err := yield(x); err != nil {
			return err
		}
	}
	if isScalar || level >= last {
		return nil
	}
	return e.eachMember(x, func(inner item) error { return e.descend(inner, level+1, first, last, yield) })
}

func (e *evaluator) elements(spans []*node, x item, yield receiver) (err error) {
	all := []jsonscan.Member{{Raw: x.json}}
	if x.isArray() {
		all, err = e.members(x)
	}
	for i := 0; err == nil && i < len(spans); i++ {
		var ends [2]int
		if ends, err = e.subscripts(spans[i], len(all)); err == nil && (ends[0] < 0 || ends[0] > ends[1] || ends[1] >= len(all)) {
			err = e.structural("22033", "jsonpath array subscript is out of bounds")
		}
		for place := max(ends[0], 0); err == nil && place <= min(ends[1], len(all)-1); place++ {
			if err = e.spend(itemBytes); err == nil {
				err = yield(item{all[place].Raw, x.moment})
			}
		}
	}
	return err
}

// subscripts returns the ends of a span in an array of a size.
func (e *evaluator) subscripts(n *node, size int) (ends [2]int, _ error) {
	defer func(outer int) { e.last = outer }(e.last)
	e.last = size - 1
	for i, arg := range n.args {
		x, err := e.onlyNumber(arg, false, "22033", "array subscript")
		if err != nil {
			return ends, err
		}
		place, err := strconv.ParseInt(truncated(x.value).RatString(), 10, 32)
		if err != nil {
			return ends, suppressible("22033", "jsonpath array subscript is out of integer range")
		}
		ends[i], ends[1] = int(place), int(place)
	}
	return ends, nil
}

func (e *evaluator) number(x item) (number, error) {
	if err := e.spend(stepsOfNumber); err != nil {
		return number{}, err
	}
	n, err := parseNumber(x.json)
	if err != nil {
		return n, err
	}
	words := (n.value.Num().BitLen() + n.value.Denom().BitLen()) / 8
	return n, e.spend(words * words)
}

func (e *evaluator) onlyNumber(n *node, unwrap bool, state, role string) (number, error) {
	all, err := e.collect(n, unwrap)
	if err != nil {
		return number{}, err
	}
	if len(all) != 1 || !isNumber(all[0].json) {
		return number{}, suppressible(state, "jsonpath %s is not a single numeric value", role)
	}
	return e.number(all[0])
}

func (e *evaluator) arithmetic(n *node, yield receiver) error {
	x, err := e.onlyNumber(n.args[0], true, "22038", "left operand of "+n.op)
	if err != nil {
		return err
	}
	y, err := e.onlyNumber(n.args[1], true, "22038", "right operand of "+n.op)
	if err != nil {
		return err
	}
	if x, err = x.apply(n.op, y); err != nil {
		return err
	}
	return yield(item{json: x.String()})
}

func (e *evaluator) signed(n *node, yield receiver) error {
	all, err := e.collect(n.args[0], true)
	for i := 0; err == nil && i < len(all); i++ {
		if !isNumber(all[i].json) {
			return suppressible("2203B", "operand of unary jsonpath operator %s is not a numeric value", n.op)
		}
		err = yield(item{json: withSign(n.op, all[i].json)})
	}
	return err
}

func (e *evaluator) method(n *node, x item, yield receiver) error {
	var err error
	switch name := n.text; {
	case name == "type" && x.moment != nil:
		x = item{json: quote(x.moment.form.name)}
	case name == "type":
		x = item{json: quote(jsonscan.TypeName(x.json))}
	case name == "size" && x.isArray():
		var all []jsonscan.Member
		all, err = e.members(x)
		x = integer(len(all))
	case name == "size" && !e.lax:
		return e.structural("22039", "jsonpath item method .size() can only be applied to an array")
	case name == "size":
		x = integer(1)
	case name == "keyvalue":
		return e.pairs(x, yield)
	case name == "datetime" && len(n.args) > 1:
		return problem.New(problem.Unsupported, "a template of the jsonpath method .datetime() is not supported")
	case name == "datetime" && !x.isString():
		return suppressible("22031", "jsonpath item method .datetime() can only be applied to a string")
	case name == "datetime":
		if err = e.spend(stepsOfNumber + len(x.json)); err == nil {
			x, err = parseMoment(jsonscan.Unquote(x.json))
		}
	default:
		x, err = e.numericMethod(name, x)
	}
	if err != nil {
		return err
	}
	return yield(x)
}

func (e *evaluator) numericMethod(name string, x item) (item, error) {
	if name == "double" && (x.isString() || isNumber(x.json)) {
		text := strings.TrimSpace(strings.Trim(x.json, `"`))
		f, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsInf(f, 0) || math.IsNaN(f) {
			return x, suppressible("22036", "argument of jsonpath item method .double() is not a finite double precision number")
		}
		if x.isString() {
			x.json = strconv.FormatFloat(f, 'g', 15, 64)
		}
	}
	if !isNumber(x.json) {
		return x, suppressible("22036", "jsonpath item method .%s() can only be applied to a numeric value", name)
	}
	n, err := e.number(x)
	if err != nil {
		return x, err
	}
	switch name {
	case "abs":
		n.value.Abs(n.value)
	case "floor":
		n = number{floor(n.value), 0}
	case "ceiling":
		n = number{new(big.Rat).Neg(floor(n.value.Neg(n.value))), 0}
	}
	return item{json: n.String()}, nil
}

// pairs implements keyvalue. It numbers the objects from 0, where PostgreSQL gives their offsets.
func (e *evaluator) pairs(x item, yield receiver) error {
	if !x.isObject() {
		return suppressible("2203C", "jsonpath item method .keyvalue() can only be applied to an object")
	}
	id := strconv.Itoa(e.objects)
	e.objects++
	all, err := e.members(x)
	for i := 0; err == nil && i < len(all); i++ {
		err = yield(item{json: `{"id": ` + id + `, "key": ` + quote(all[i].Name) + `, "value": ` + all[i].Raw + "}"})
	}
	return err
}
