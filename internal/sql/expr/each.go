package expr

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// The names of the calls that Each and Variable make. The name of the variable follows.
const (
	eachPrefix     = "\x00each "
	variablePrefix = "\x00variable "
)

// RecordFunction builds a record, whose fields are named by FieldName. A record is not a value: it can
// only be assigned to a variable, tested for NULL, converted to JSON, and read by fieldFunction.
const RecordFunction = "struct_pack"

const fieldFunction = "struct_extract"

// FieldName returns the name of the field of a record at an index.
func FieldName(i int) string { return "f" + strconv.Itoa(i+1) }

// Each returns the list of the values of body, in which a Variable stands for each element of a list in
// turn. In SQL it is list_transform with a lambda function. It needs Extend.
func Each(list Node, variable string, body Node) Node {
	return Call{Name: eachPrefix + variable, Args: []Node{list, body}}
}

// PartsOfEach is the inverse of Each. It returns zero values for any other node.
func PartsOfEach(n Node) (list Node, variable string, body Node) {
	call, _ := n.(Call)
	if variable, found := strings.CutPrefix(call.Name, eachPrefix); found && len(call.Args) == 2 {
		return call.Args[0], variable, call.Args[1]
	}
	return nil, "", nil
}

// Variable refers to the innermost enclosing Each with that name.
func Variable(name string) Node { return Call{Name: variablePrefix + name} }

// variable is a name that Each has bound. It has either a type or a record.
type variable struct {
	name   string
	typ    datum.Type
	place  int // among the values that are bound during evaluation
	record *record
	outer  *variable
}

func (v *variable) find(name string) *variable {
	for v != nil && v.name != name {
		v = v.outer
	}
	return v
}

// record has the unbound fields of a record, and the variables that they can use.
type record struct {
	fields []Node
	scope  *variable
}

// enter makes some variables the visible ones, until its result is called.
func (c *compiler) enter(scope *variable) (leave func()) {
	outer := c.scope
	c.scope = scope
	return func() { c.scope = outer }
}

// unmeteredRow holds the values of variables for a program that runs without a budget.
type unmeteredRow struct {
	datum.Row
	variables []datum.Value
}

// variablesOf returns the stack of the bound values, and the row that carries it.
func variablesOf(row datum.Row) (*[]datum.Value, datum.Row) {
	switch r := row.(type) {
	case *meter.Budget:
		return &r.Variables, r
	case *unmeteredRow:
		return &r.variables, r
	}
	r := &unmeteredRow{Row: row}
	return &r.variables, r
}

// bindSpecial binds the calls whose arguments are not all values. ok is false for any other.
func (c *compiler) bindSpecial(n Call) (x operand.Operand, ok bool, err error) {
	if name, found := strings.CutPrefix(n.Name, eachPrefix); found && len(n.Args) == 2 {
		x, err = c.bindEach(n.Args[0], name, n.Args[1])
		return x, true, err
	}
	if name, found := strings.CutPrefix(n.Name, variablePrefix); found {
		x, err = c.bindVariable(c.scope.find(name))
		return x, true, err
	}
	if n.Name == nestedRecord && len(n.Args) == 1 {
		x, err = c.bindDocument(n.Args[0])
		return x, true, err
	}
	if field, scope := c.fieldOf(n); field != nil {
		defer c.enter(scope)()
		x, err = c.bind(field)
		return x, true, err
	}
	return x, false, nil
}

func (c *compiler) bindVariable(v *variable) (operand.Operand, error) {
	if v == nil || v.record != nil {
		return operand.Operand{}, funckind.SelectOnlyError("this use of a row or of an element of an array")
	}
	distance := c.bound - v.place // from the top, because the stack may belong to an outer program
	return operand.Computed(v.typ, func(row datum.Row) (datum.Value, error) {
		stack, _ := variablesOf(row)
		return (*stack)[len(*stack)-distance], nil
	}), nil
}

func (c *compiler) bindEach(list Node, name string, body Node) (operand.Operand, error) {
	if !c.View {
		return operand.Operand{}, funckind.SelectOnlyError("an operation on the elements of an array")
	}
	c.Marks.View, c.Marks.Since = true, max(c.Marks.Since, feature.Conversions)
	if array, _ := list.(Array); len(array.Elems) == 1 {
		if r := c.recordOf(array.Elems[0]); r != nil {
			defer c.enter(&variable{name: name, record: r, outer: c.scope})()
			return c.bind(Array{Elems: []Node{body}})
		}
	}
	elements, err := c.bind(list)
	if err != nil {
		return elements, err
	}
	if elements.Type.Kind != datum.List {
		return elements, problem.New(problem.TypeMismatch, "list_transform needs a list, not %s", elements.Type).WithReason(problem.WrongArguments)
	}
	defer c.enter(&variable{name: name, typ: *elements.Type.Elem, place: c.bound, outer: c.scope})()
	c.bound++
	defer func() { c.bound-- }()
	before := c.Fixed.Steps
	item, err := c.bind(body)
	if err == nil {
		item, err = c.ColumnKind(item)
	}
	if err != nil {
		return item, err
	}
	c.Priced = true
	price := datum.CostOfParts(1).Plus(datum.Cost{Steps: c.Fixed.Steps - before})
	return operand.Computed(datum.ListType(item.Type), mapping(elements.Run(), item.Run(), price)), nil
}

// mapping returns a function that evaluates item for each element of a list, and pays a price for each.
func mapping(list, item operand.Func, price datum.Cost) operand.Func {
	return func(row datum.Row) (datum.Value, error) {
		v, err := list(row)
		if err != nil || v.IsNull() {
			return datum.Value{}, err
		}
		stack, row := variablesOf(row)
		budget, _ := row.(*meter.Budget)
		top, results := len(*stack), slices.Clone(v.List())
		defer func() { *stack = slices.Delete(*stack, top, len(*stack)) }()
		for i, element := range results {
			if err := budget.Spend(price); err != nil {
				return datum.Value{}, err
			}
			*stack = append((*stack)[:top], element)
			if results[i], err = item(row); err != nil {
				return datum.Value{}, err
			}
		}
		return datum.ListOf(results), nil
	}
}

// recordOf returns the record that n stands for, or nil.
func (c *compiler) recordOf(n Node) *record {
	call, _ := n.(Call)
	if name, found := strings.CutPrefix(call.Name, variablePrefix); found {
		if v := c.scope.find(name); v != nil {
			return v.record
		}
	}
	if call.Name == inView && isMarker(call) {
		c.View = true
		return c.recordOf(call.Args[0])
	}
	if call.Name == RecordFunction && c.View {
		c.Marks.View, c.Marks.Since = true, max(c.Marks.Since, feature.Conversions)
		return &record{call.Args, c.scope}
	}
	if field, scope := c.fieldOf(call); field != nil {
		defer c.enter(scope)()
		return c.recordOf(field)
	}
	return nil
}

// fieldOf returns the field that a call reads from a record, with its variables. It returns nil for
// other calls.
func (c *compiler) fieldOf(n Call) (Node, *variable) {
	if n.Name != fieldFunction || len(n.Args) != 2 || c.Budget.Spend(costToBind) != nil {
		return nil, nil
	}
	r := c.recordOf(n.Args[0])
	name, _ := n.Args[1].(Literal)
	for i := 0; r != nil && i < len(r.fields); i++ {
		if name.Value.Kind() == datum.Text && name.Value.Str() == FieldName(i) {
			return r.fields[i], r.scope
		}
	}
	return nil, nil
}

// The functions of PostgreSQL's dialect that convert values to JSON. The first takes a record as the
// result of the second, and the names and types of its fields from another argument.
const (
	documentPrefix = "pg_to_json"
	fieldsAsJSON   = "pg_json_build_array"
)

// bindArguments binds the arguments of a call.
func (c *compiler) bindArguments(n Call) ([]operand.Operand, error) {
	if !strings.HasPrefix(n.Name, documentPrefix) {
		return c.bindAll(n.Args)
	}
	xs := make([]operand.Operand, len(n.Args))
	for i, arg := range n.Args {
		var err error
		if xs[i], err = c.bindDocument(arg); err != nil {
			return nil, err
		}
	}
	return xs, nil
}

// bindDocument binds a value that is converted to JSON, which may be a record.
func (c *compiler) bindDocument(n Node) (operand.Operand, error) {
	r := c.recordOf(n)
	if r == nil {
		return c.bind(n)
	}
	defer c.enter(r.scope)()
	fields := slices.Clone(r.fields)
	for i, field := range fields {
		if c.recordOf(field) != nil {
			fields[i] = Call{Name: nestedRecord, Args: []Node{field}}
		}
	}
	return c.bind(Call{Name: fieldsAsJSON, Args: fields})
}

// nestedRecord is the name of a call that stands for bindDocument of its argument. It is never stored.
const nestedRecord = "\x00record"

// appendSpecialSQL prints the calls that have a syntax of their own. ok is false for any other.
func appendSpecialSQL(dst []byte, n Call) (_ []byte, ok bool) {
	if name, found := strings.CutPrefix(n.Name, eachPrefix); found && len(n.Args) == 2 {
		dst = appendSQL(append(dst, "list_transform("...), n.Args[0])
		return append(appendSQL(append(dst, ", lambda "+name+": "...), n.Args[1]), ')'), true
	}
	if name, found := strings.CutPrefix(n.Name, variablePrefix); found {
		return append(dst, name...), true
	}
	if n.Name != RecordFunction {
		return dst, false
	}
	dst = append(dst, RecordFunction+"("...)
	for i, field := range n.Args {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		dst = appendSQL(append(dst, FieldName(i)+" := "...), field)
	}
	return append(dst, ')'), true
}
