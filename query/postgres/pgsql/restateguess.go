package pgsql

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// origins has the operators and functions that are translated to one of another name, which is
// listed without the prefix pg_.
var origins = map[string]string{
	"//": "/", "integer_div": "/", "float_div": "/", "numeric_div": "/", "interval_div": "/", "integer_mod": "%", "numeric_mod": "%",
	"numeric_mul": "*", "interval_mul": "*", "date_diff": "-", "time_diff": "-", "add_interval": "+ -", "interval_add": "+", "xor": "#",
	"regexp_like": "~ ~*", "array_contains": "@>", "array_overlap": "&&",
	"json_get": "-> #>", "json_get_text": "->> #>>", "jsonb_get": "->", "jsonb_get_text": "->>", "jsonb_get_path": "#>",
	"jsonb_get_path_text": "#>>", "jsonb_contains": "@>", "jsonb_contained": "<@", "jsonb_exists": "?", "jsonb_delete": "-",
	"strlen": "octet_length", "bytea_length": "length", "trim": "btrim", "float_round": "round", "json_array_length": "jsonb_array_length",
	"date_part": "extract",

	"ts_match_vq": "@@", "tsvector_concat": "||", "tsquery_and": "&&", "tsquery_or": "||", "tsvector_length": "length", "json_to_tsvector": "jsonb_to_tsvector",
}

// valueFunctions has the keywords for functions without arguments.
var valueFunctions = map[string]string{
	"pg_current_user": "current_user", "current_user": "current_user", "session_user": "session_user", "current_date": "current_date",
}

// guesses returns expressions that might be translated to n, the more familiar ones first.
func (r *restater) guesses(n *pg.Node, s *scope) (all []*pg.Node) {
	if link := n.GetSubLink(); link != nil && r.found[link.Subselect] == nil {
		r.found[link.Subselect] = link.Subselect // it is restated in place, and only once
		visit(link, func(*pg.RangeFunction) { require(false) })
		r.a.intercept = r.replace
		r.a.subquery(link.Subselect, s)
		r.a.intercept = nil
	}
	if n.GetBoolExpr() != nil {
		n = simplified(n)
	}
	if r.Kind == pgcatalog.Policy && isLocalNow(n) {
		all = each([]string{"current_date", "localtimestamp", "localtime"}, func(word string) *pg.Node { return firstItem(queryTree("SELECT " + word)) })
	}
	restated := mapOperands(n, func(operand *pg.Node) *pg.Node { return r.operand(operand, s) })
	if c := restated.GetTypeCast(); c != nil {
		if name, ok := map[string]string{"double": "float8", "blob": "bytea"}[lastWord(c.TypeName.Names)]; ok {
			c.TypeName.Names = []*pg.Node{pg.MakeStrNode(name)}
		}
		free := proto.CloneOf(restated)
		free.GetTypeCast().TypeName.Typmods = nil
		return slices.Concat(all, r.guesses(n.GetTypeCast().Arg, s), []*pg.Node{free, restated})
	}
	bare := mapOperands(restated, withoutCast)
	forms := []*pg.Node{mapOperands(bare, asText), bare, restated}
	if r.typesLiterals && s.parent == nil {
		forms[0], forms[1] = forms[1], forms[0]
	}
	for _, form := range forms {
		all = append(all, respellings(form)...)
	}
	return slices.CompactFunc(all, func(a, b *pg.Node) bool { return proto.Equal(a, b) })
}

// isLocalNow reports whether n is a conversion of now().
func isLocalNow(n *pg.Node) bool {
	_, operands := dissect(n)
	converts := n.GetTypeCast() != nil || lastWord(n.GetFuncCall().GetFuncname()) == "pg_to_local"
	return converts && len(operands) > 0 && (lastWord(operands[0].GetFuncCall().GetFuncname()) == "now" || isLocalNow(operands[0]))
}

// operand restates a part of an expression. If it has no meaning by itself, the translator has probably
// added it around its own first operand.
func (r *restater) operand(n *pg.Node, s *scope) *pg.Node {
	if n.GetAConst() != nil {
		return n
	} else if found := r.find(n, s); found != nil {
		return found
	} else if _, inner := dissect(n); len(inner) > 0 {
		return r.operand(inner[0], s)
	}
	return n
}

// withoutCast removes a cast that may be implicit.
func withoutCast(n *pg.Node) *pg.Node {
	if c := n.GetTypeCast(); c != nil && c.Arg.GetAConst().GetSval() == nil {
		return c.Arg
	}
	return n
}

func asText(n *pg.Node) *pg.Node {
	if n.GetAConst().GetSval() == nil {
		return n
	}
	return textCast(n)
}

func textCast(n *pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_TypeCast{TypeCast: &pg.TypeCast{Arg: n, TypeName: &pg.TypeName{Names: []*pg.Node{pg.MakeStrNode("text")}}}}}
}

// respellings returns n under the names that it may have had, also without a final default argument.
func respellings(n *pg.Node) (all []*pg.Node) {
	name := strings.TrimPrefix(lastWord(n.GetFuncCall().GetFuncname())+lastWord(n.GetAExpr().GetName()), "pg_")
	if word, ok := valueFunctions[name]; ok {
		return []*pg.Node{firstItem(queryTree("SELECT " + word))}
	}
	_, args := dissect(n)
	if plain, zoned := strings.CutSuffix(name, "_in_zone"); zoned && len(args) > 1 { // the zone comes first
		return respellings(pg.MakeFuncCallNode([]*pg.Node{pg.MakeStrNode("pg_" + plain)}, args[1:], -1))
	}
	if lastWord(n.GetFuncCall().GetFuncname()) == "pg_date_trunc" && len(args) == 2 {
		return []*pg.Node{pg.MakeFuncCallNode([]*pg.Node{pg.MakeStrNode(name)}, []*pg.Node{args[1], args[0]}, -1)}
	}
	if name == "output" && len(args) > 0 {
		return []*pg.Node{textCast(args[0])}
	}
	if name == "regexp_matches" && len(args) == 2 && args[1].GetAConst().GetSval() != nil {
		pattern, folded := strings.CutPrefix(args[1].GetAConst().GetSval().Sval, "(?i)")
		return []*pg.Node{infix("~"+when(folded, "*"), args[0], asText(pg.MakeAConstStrNode(originalPattern(pattern), -1)))}
	}
	for origin := range strings.FieldsSeq(origins[name] + " " + when(n.GetFuncCall() != nil, name)) {
		if !unicode.IsLetter(rune(origin[0])) && len(args) > 1 {
			all = append(all, infix(origin, args[0], args[1]))
			continue
		}
		for count := when(pgfunc.ExtensionOf(origin) == "", max(min(1, len(args)), len(args)-1)); count <= len(n.GetFuncCall().GetArgs()); count++ {
			g := proto.CloneOf(n)
			f := g.GetFuncCall()
			f.Funcname, f.Args, f.Funcformat = []*pg.Node{pg.MakeStrNode(origin)}, f.Args[:count], pg.CoercionForm_COERCE_EXPLICIT_CALL
			all = append(all, g)
		}
	}
	if n.GetFuncCall() == nil {
		all = append(all, n)
	}
	return all
}

var translatedAtom = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\(\?s:\.\)|\[\\x..\]|\\x..|\\t-\\r .*?\x{3000}|\\.`)
})

// originalPattern guesses the argument of pgeval.PortableRegexp from its result.
func originalPattern(pattern string) string {
	return translatedAtom().ReplaceAllStringFunc(pattern, func(atom string) string {
		switch char, _, _, err := strconv.UnquoteChar(strings.TrimPrefix(atom, "["), 0); {
		case atom == "(?s:.)":
			return "."
		case len(atom) == 2 || err != nil:
			return atom
		case atom[1] == 't':
			return `\s`
		case char < ' ':
			return strings.Trim(strconv.QuoteRune(char), "'")
		default:
			return when(atom[0] == '[' || strings.ContainsRune(`\[]^-`, char), `\`) + string(char)
		}
	})
}

func infix(op string, l, r *pg.Node) *pg.Node {
	return pg.MakeAExprNode(pg.A_Expr_Kind_AEXPR_OP, []*pg.Node{pg.MakeStrNode(op)}, l, r, -1)
}

// mapOperands returns a copy of n without locations, in which f has replaced the direct operands.
// Subqueries are shared.
func mapOperands(n *pg.Node, f func(*pg.Node) *pg.Node) *pg.Node {
	out, _ := mapFields(n.ProtoReflect(), f).Interface().(*pg.Node)
	return out
}

func mapFields(m protoreflect.Message, f func(*pg.Node) *pg.Node) protoreflect.Message {
	part := func(v protoreflect.Value) protoreflect.Value {
		n, _ := v.Message().Interface().(*pg.Node)
		switch n.GetNode().(type) {
		case *pg.Node_SelectStmt:
			return v
		case nil, *pg.Node_String_, *pg.Node_Integer, *pg.Node_List, *pg.Node_CaseWhen, *pg.Node_SortBy, *pg.Node_AIndices, *pg.Node_AStar:
			return protoreflect.ValueOf(mapFields(v.Message(), f))
		}
		return protoreflect.ValueOf(f(n).ProtoReflect())
	}
	out := m.New()
	for _, field := range setFields(m) {
		switch v := m.Get(field); {
		case field.Name() == "location":
		case field.Message() == nil:
			out.Set(field, v)
		case field.IsList():
			for i := range v.List().Len() {
				out.Mutable(field).List().Append(part(v.List().Get(i)))
			}
		default:
			out.Set(field, part(v))
		}
	}
	return out
}

// setFields returns the fields of m that have a value, in a fixed order.
func setFields(m protoreflect.Message) (all []protoreflect.FieldDescriptor) {
	for field := range m.Range {
		all = append(all, field)
	}
	slices.SortFunc(all, func(a, b protoreflect.FieldDescriptor) int { return a.Index() - b.Index() })
	return all
}
