package invoke

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// Resolve replaces the calls of users' functions in a query, a write or a plain view of Kalam's dialect.
// The analyzer sees only the call, with parameters in place of the arguments that are not literals.
func Resolve(piece parse.Piece, o pgsql.Options) (parse.Piece, error) {
	r := &resolver{Options: o, text: piece.Text()}
	if !r.mayCall() {
		return piece, nil
	}
	r.tokens = slices.Collect(parse.Tokens(r.text))
	text := r.rewrite(0, len(r.tokens))
	if r.err != nil || !r.changed {
		return piece, r.err
	}
	return piece.Replace(parse.Part{End: len(r.text)}, text)
}

type resolver struct {
	pgsql.Options
	text    string
	tokens  []parse.Token
	isView  bool
	changed bool
	err     error // the first one
}

func isAny(t parse.Token, words string) bool {
	return t.Kind == parse.TokenWord && slices.ContainsFunc(strings.Fields(words), t.Is)
}

// mayCall is a quick test of the kind of statement and of the names before its parentheses.
func (r *resolver) mayCall() bool {
	first := parse.TokenAt(r.text, 0)
	for isAny(first, "create or replace temp temporary") {
		first = parse.TokenAt(r.text, first.End)
	}
	r.isView = first.Is("view")
	return isAny(first, "select with from values insert update delete merge explain view") && r.namesFunction()
}

// NamesFunction reports whether a statement may call a user's function.
func NamesFunction(piece parse.Piece, o pgsql.Options) bool {
	return (&resolver{Options: o, text: piece.Text()}).namesFunction()
}

func (r *resolver) namesFunction() bool {
	var last [3]parse.Token
	for t := range parse.Tokens(r.text) {
		if t.IsSymbol("(") && r.overloads(last[0], last[1], last[2]) != nil {
			return true
		}
		last = [3]parse.Token{last[1], last[2], t}
	}
	return false
}

// overloads returns the functions that the three tokens before a parenthesis may name.
func (r *resolver) overloads(qualifier, dot, name parse.Token) []*routinedef.Routine {
	schema := ""
	if dot.IsSymbol(".") {
		schema = qualifier.Name()
	} else if name.Name() == "" || builtin.FunctionKindOf(name.Name()) != "" || name.Kind == parse.TokenWord && pgcatalog.Identifier(name.Name()) != name.Name() {
		return nil
	}
	all, err := r.Catalog.Routines(schema, name.Name())
	r.err = cmp.Or(r.err, err)
	return all
}

func (r *resolver) at(i int) parse.Token {
	if i < 0 || i >= len(r.tokens) {
		return parse.Token{Kind: parse.TokenEnd}
	}
	return r.tokens[i]
}

// after returns the index after a token, or after the brackets that it opens.
func (r *resolver) after(i int) int {
	for depth := 0; i < len(r.tokens); {
		if t := r.tokens[i]; t.Kind == parse.TokenSymbol {
			depth += strings.Count("([{", t.Text) - strings.Count(")]}", t.Text)
		}
		if i++; depth <= 0 {
			break
		}
	}
	return i
}

// rewrite returns the text of a range of tokens with its calls replaced.
func (r *resolver) rewrite(start, end int) string {
	if start >= end {
		return ""
	}
	var b strings.Builder
	copied, clause := r.tokens[start].Start, ""
	replace := func(from, to int, with string) {
		b.WriteString(r.text[copied:r.tokens[from].Start] + with)
		copied = r.tokens[to-1].End
	}
	for i := start; i < end; i = r.after(i) {
		t, next := r.tokens[i], r.after(i)
		if isAny(t, "select set where group order having returning with") || t.Is("from") && (clause != "" || i == start) && !r.at(i-1).Is("distinct") {
			clause = t.Name()
		}
		if r.isKeyword(i, "where having") {
			if text, condition := r.effectsLast(i); text != "" {
				replace(condition.start, condition.end, " "+text+" ")
				i = condition.end - 1 // its last token opens no bracket
				continue
			}
		}
		if first, ok := r.callAt(i, clause); ok && r.tokens[first].Start >= copied {
			replace(first, next, r.call(first, i, clause))
		} else if next > i+2 {
			replace(i+1, next-1, r.rewrite(i+1, next-1))
		}
	}
	return b.String() + r.text[copied:max(copied, r.tokens[end-1].End)]
}

// callAt returns the start of the name if a token opens the arguments of a user's function.
func (r *resolver) callAt(open int, clause string) (first int, ok bool) {
	if first = open - 1; r.at(open - 2).IsSymbol(".") {
		first -= 2
	}
	before := r.at(first - 1)
	if !r.tokens[open].IsSymbol("(") || !r.at(r.after(open)-1).IsSymbol(")") {
		return first, false
	}
	isName := clause == "with" || isAny(before, "into as view") || before.IsSymbol(")") || r.endsTable(first-1, clause)
	return first, first >= 0 && !isName && r.overloads(r.at(open-3), r.at(open-2), r.at(open-1)) != nil
}

// endsTable reports whether a token ends the name of a table, which an alias may follow.
func (r *resolver) endsTable(i int, clause string) bool {
	if r.at(i).Name() == "" || isAny(r.at(i), "lateral not case interval") {
		return false
	}
	for r.at(i - 1).IsSymbol(".") {
		i -= 2
	}
	lead := r.at(i - 1)
	return isAny(lead, "join using") || clause == "from" && (lead.Is("from") || lead.IsSymbol(","))
}

// call returns the replacement of the call whose name and arguments begin at two tokens.
func (r *resolver) call(first, open int, clause string) string {
	before, next, head := r.at(first-1), r.at(r.after(open)), "SELECT "
	isItem := before.IsSymbol(",") || isAny(before, clause+" join lateral")
	if isItem && clause == "from" {
		head += "* FROM "
	}
	written, values := r.arguments(open)
	name := r.text[r.tokens[first].Start:r.tokens[open].End]
	inlines := !r.isView && !strings.ContainsAny(strings.Join(values, ""), "(?") // such arguments can be repeated
	tree, err := pgsql.TranslateCall(head+name+strings.Join(written, ", ")+")", inlines, r.Options)
	if !tree.Is(sqltree.Group) && tree.HasEffects() && len(parse.Keywords(r.text, "limit")) > 0 && mayHaveEffects(r.Options, r.at(open-1).Name(), map[string]bool{}) {
		err = problem.New(problem.Unsupported, "in Kalam's dialect, a statement with LIMIT cannot call a function with effects").WithHint("use PostgreSQL's dialect")
	}
	r.fail(first, err)
	r.changed = true
	text := tree.Replace(func(n *sqltree.Node) *sqltree.Node {
		if n.Is(sqltree.Param) {
			return sqltree.Group.Of(sqltree.Opaque.With(values[n.ParamNumber()-1]))
		}
		return nil
	}).String()
	unnamed := next.Kind == parse.TokenEnd || next.IsSymbol(",") || next.IsSymbol(")") || isAny(next, "from where on join order group limit")
	if isItem && unnamed && (clause == "select" || clause == "from") {
		text += " AS " + sqlquote.Ident(r.tokens[open-1].Name())
	}
	return text
}

func (r *resolver) fail(at int, err error) {
	if p := problem.As(err); p != nil {
		err = p.At(parse.CharPosition(r.text, r.tokens[at].Start))
	}
	r.err = cmp.Or(r.err, err)
}

// arguments returns the arguments for the analyzer, and the texts for which their parameters stand.
func (r *resolver) arguments(open int) (written, values []string) {
	last, untyped := r.after(open)-1, false
	for start, end := open+1, open+1; start < last; start, end = end+1, end+1 {
		for end < last && !r.tokens[end].IsSymbol(",") {
			end = r.after(end)
		}
		name := ""
		if arrow := r.at(start+1).Text + r.at(start+2).Text; arrow == "=>" || arrow == ":=" {
			name, start = r.tokens[start].Text+" => ", start+3
		}
		values = append(values, r.rewrite(start, end))
		arg := "$" + strconv.Itoa(len(values))
		switch t := r.at(start); {
		case end == start+1 && (t.Kind == parse.TokenString || t.Kind == parse.TokenNumber || isAny(t, "true false null")):
			arg = t.Text
		case r.at(end-2).IsSymbol(":") && r.after(start) == end-3:
			arg += "::" + r.at(end-1).Text
		default:
			untyped = true
		}
		written = append(written, name+arg)
	}
	rivals := slices.DeleteFunc(r.overloads(r.at(open-3), r.at(open-2), r.at(open-1)), func(f *routinedef.Routine) bool {
		inputs := f.Inputs()
		return len(inputs) < len(written) || len(inputs) > len(written) && inputs[len(written)].Default == ""
	})
	if untyped && len(rivals) > 1 {
		r.fail(open-1, problem.New(problem.UnknownFunction, "function %s is not unique", rivals[0].Name).WithState("42725").
			WithHint("write each argument as a literal or as (value)::type"))
	}
	return written, values
}
