package parse

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

// Merge is MERGE INTO Table USING Source ON On WHEN ... A query evaluates all of its
// expressions.
type Merge struct {
	Table   TableName
	Name    string // the table's name in the expressions: its alias, or its own name
	Target  Clause // the table with its alias
	Source  Clause
	On      Clause
	Actions []MergeAction // in order: the first one that fits a row is taken
}

// MergeAction is WHEN [NOT] MATCHED [AND Condition] THEN ...
type MergeAction struct {
	Matched   bool
	Condition Clause // empty: none
	Do        MergeActionKind
	Sets      []MergeSet // of MergeUpdate and MergeInsert
	Unnamed   bool       // INSERT without columns: Sets are for all visible ones, in order
	Position  int
}

// MergeActionKind is what a MergeAction does.
type MergeActionKind int

// The kinds of actions of a MERGE.
const (
	MergeNothing MergeActionKind = iota
	MergeUpdate
	MergeDelete
	MergeInsert
)

// MergeSet gives a column a value. An empty Value stands for DEFAULT.
type MergeSet struct {
	Column   string
	Position int
	Value    Clause
}

func (Merge) statement() {}

// merge reads the statement after the word MERGE.
func (n *native) merge() Statement {
	n.expect("into")
	var m Merge
	m.Target.Start = n.tok.Start
	m.Table = n.tableName()
	m.Name = m.Table.Name
	if n.accept("as") || n.tok.Kind != TokenEnd && !n.tok.Is("using") {
		m.Name = n.identifier()
	}
	m.Target.End = n.tok.Start
	n.expect("using")
	m.Source.Part = n.until("on").part()
	n.expect("on")
	m.On.Part = n.until("when", "on").part()
	for n.err == nil && n.accept("on") { // the earlier ON belongs to a join in the source
		m.Source.End = m.On.End
		m.On.Part = n.until("when", "on").part()
	}
	for n.err == nil && n.accept("when") {
		m.Actions = append(m.Actions, n.mergeAction())
	}
	if n.err == nil && n.tok.Is("returning") {
		n.fail(problem.New(problem.Unsupported, "MERGE has no RETURNING").At(n.position()))
	}
	if len(m.Actions) == 0 {
		return nil
	}
	return n.finish(m)
}

// until takes the tokens before the next of the words outside of brackets and CASE. There has to be
// at least one.
func (n *native) until(words ...string) tokens {
	begin := n.at
	for depth := 0; n.err == nil && n.tok.Kind != TokenEnd; n.advance() {
		if depth == 0 && slices.ContainsFunc(words, n.tok.Is) {
			break
		}
		depth += n.tok.nesting()
		switch {
		case n.tok.Is("case"):
			depth++
		case n.tok.Is("end"):
			depth--
		}
	}
	if n.at == begin {
		n.unexpected()
	}
	return n.tokens[begin:n.at]
}

func (n *native) mergeAction() MergeAction {
	a := MergeAction{Position: n.position()}
	a.Matched = !n.accept("not")
	n.expect("matched")
	if !a.Matched && n.accept("by") && !n.accept("target") {
		n.fail(problem.New(problem.Unsupported, "MERGE knows no WHEN NOT MATCHED BY SOURCE").At(n.position()).
			WithHint("use DELETE or UPDATE with WHERE NOT EXISTS (...)"))
	}
	if n.accept("and") {
		a.Condition.Part = n.until("then").part()
	}
	n.expect("then")
	switch {
	case n.accept("do"):
		n.expect("nothing")
	case a.Matched && n.accept("delete"):
		a.Do = MergeDelete
	case a.Matched && n.accept("update"):
		n.expect("set")
		a.Do, a.Sets = MergeUpdate, n.mergeSets(n.until("when", "returning"))
	case !a.Matched && n.accept("insert"):
		a.Do = MergeInsert
		n.mergeInsert(&a)
	default:
		n.unexpected()
	}
	return a
}

// mergeSets reads a = x, b = y.
func (n *native) mergeSets(clause tokens) []MergeSet {
	var sets []MergeSet
	for _, item := range clause.list() {
		column, value := item.peek(), item.assigned()
		set := MergeSet{Column: column.Name(), Position: CharPosition(n.text, column.Start), Value: valueOrDefault(value)}
		if set.Column == "" || len(value) == 0 {
			n.fail(problem.New(problem.SyntaxError, "expected column = value").At(set.Position))
			return nil
		}
		sets = append(sets, set)
	}
	return sets
}

// valueOrDefault returns the part of the text that is a value, or an empty part for the word
// DEFAULT.
func valueOrDefault(value tokens) Clause {
	if len(value) == 1 && value[0].Is("default") {
		return Clause{}
	}
	return Clause{Part: value.part()}
}

// mergeInsert reads [(columns)] VALUES (values), or DEFAULT VALUES.
func (n *native) mergeInsert(a *MergeAction) {
	var names []MergeSet
	if n.tok.IsSymbol("(") {
		n.list(func() { names = append(names, MergeSet{Position: n.position(), Column: n.identifier()}) })
	}
	a.Unnamed = names == nil
	if a.Unnamed && n.accept("default") {
		n.expect("values")
		return
	}
	n.expect("values")
	row := n.until("when", "returning")
	if n.err != nil {
		return
	}
	values := row.inner().list()
	if !a.Unnamed && len(values) != len(names) {
		n.fail(problem.New(problem.SyntaxError, "INSERT names %d columns and gives %d values", len(names), len(values)).At(a.Position))
		return
	}
	for i, v := range values {
		set := MergeSet{Position: CharPosition(n.text, v.part().Start), Value: valueOrDefault(v)}
		if !a.Unnamed {
			set.Column, set.Position = names[i].Column, names[i].Position
		}
		a.Sets = append(a.Sets, set)
	}
}
