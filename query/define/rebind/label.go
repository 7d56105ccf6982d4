package rebind

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/read"
)

// Label is the renaming of labels in one column, whose enum must already have the new ones. See also EnumLabel.
type Label struct {
	Table  *catalog.Table
	Column string
	Names  map[string]string // the new labels by the old ones
	// Convert gives the rows and their past versions the new labels, while the readers are set aside. If it is
	// nil, a queue that names a label cannot follow, because it would take the updated rows for new ones.
	Convert func() error

	// These replace Table and Column in an EnumLabel.
	whole     *datum.Enum
	tables    []*catalog.Table
	constants *pgsql.RenamedLabel
}

func (l *Label) enum() *datum.Enum {
	if l.whole != nil {
		return l.whole
	}
	place, _ := l.Table.Schema().Column(l.Column)
	return l.Table.Schema().Columns[place].Type.BaseEnum()
}

func (l *Label) columns() []read.TypeChange {
	if l.whole != nil {
		return l.enumColumns()
	}
	return []read.TypeChange{{Namespace: l.Table.Namespace, Name: l.Table.Name, Column: l.Column}}
}

// columnsOfView returns the columns of a reader that may have the labels.
func (l *Label) columnsOfView(v *catalog.StoredView) (all []read.TypeChange) {
	add := func(column string, has bool) {
		if has {
			all = append(all, read.TypeChange{Namespace: v.Namespace, Name: v.Name, Column: column})
		}
	}
	for _, c := range v.Columns {
		add(c.Name, l.enum() != nil && c.Enum == l.enum().String() || c.Name == l.Column)
	}
	if v.Table != nil {
		for _, c := range v.Table.Schema().Columns {
			add(c.Name, l.enum() != nil && l.enum().Is(c.Type.BaseEnum()) || c.Name == l.Column)
		}
	}
	return all
}

// ReplacedEnum is the name of an enum while RENAME VALUE converts its columns to the one that replaces it.
const ReplacedEnum = "enum_before_rename_value"

// relabeling returns the change of labels between two definitions of a table, or nil if there is none.
func relabeling(old, next *catalog.Table) *pgsql.Relabeling {
	for _, c := range old.Schema().Columns {
		from := c.Type.BaseEnum()
		place, ok := next.Schema().Column(c.Name)
		if from == nil || from.Name != ReplacedEnum || !ok {
			continue
		}
		if to := next.Schema().Columns[place].Type.BaseEnum(); to != nil && len(to.Labels) == len(from.Labels) {
			l := &Label{Names: catalog.RenamedLabels(from, to)}
			return &pgsql.Relabeling{From: from, To: to, Constant: l.renamed}
		}
	}
	return nil
}

var arrayElement = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[^{},\s][^{},]*`)

// renamed returns a constant, which may be the text of an array, with the new labels.
func (l *Label) renamed(constant string) string {
	if label, ok := l.Names[constant]; ok {
		return label
	}
	if !strings.HasPrefix(constant, "{") {
		return constant
	}
	return arrayElement.ReplaceAllStringFunc(constant, func(element string) string {
		label, ok := l.Names[strings.NewReplacer(`\\`, `\`, `\"`, `"`, `"`, "").Replace(strings.TrimSpace(element))]
		if !ok {
			return element
		}
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(label) + `"`
	})
}

// relabeled returns SQL of either dialect with the new labels, if the change renames any. A constant is a
// label if it is compared with one of the columns that have them. Constants have no types, so the result is
// an error if one could be a label and is not compared with any column.
func (r *rebinder) relabeled(sql string) (string, error) {
	if r.change.Label == nil {
		return sql, nil
	}
	return r.change.Label.apply(sql, func(_ parse.Token, column string) (isLabel, known bool) {
		return slices.ContainsFunc(r.columns, func(c read.TypeChange) bool { return strings.EqualFold(c.Column, column) }), column != ""
	})
}

// apply returns sql with the new labels. classify gets each constant that resembles an old one, and the name of
// the column with which it is compared, or "".
func (l *Label) apply(sql string, classify func(constant parse.Token, column string) (isLabel, known bool)) (string, error) {
	tokens := slices.Collect(parse.Tokens(sql))
	for i, t := range slices.Backward(tokens) {
		if t.Kind != parse.TokenString || !strings.HasPrefix(t.Text, "'") {
			continue
		}
		constant := strings.ReplaceAll(t.Text[1:len(t.Text)-1], "''", "'")
		next := l.renamed(constant)
		if next == constant {
			continue
		}
		isLabel, known := classify(t, cmp.Or(comparedBefore(tokens[:i]), comparedAfter(tokens[i+1:])))
		if !known {
			return "", problem.New(problem.DependentObjects, "it is unknown whether its constant %s has a renamed label", t.Text)
		}
		if isLabel {
			sql = sql[:t.Start] + sqlquote.String(next) + sql[t.End:]
		}
	}
	return sql, nil
}

func isComparison(t parse.Token) bool {
	return t.Is("in") || t.Is("distinct") || t.Kind == parse.TokenSymbol && strings.Contains("=<>!@&", t.Text)
}

// withoutCasts removes the types and parentheses of casts, and the words that only surround an operand.
func withoutCasts(tokens []parse.Token) (kept []parse.Token) {
	for i := 0; i < len(tokens); i++ {
		t := tokens[i]
		switch {
		case t.IsSymbol(":") && i+1 < len(tokens) && tokens[i+1].IsSymbol(":"):
		case t.Is("as") || t.IsSymbol(":"):
			for i++; i+2 < len(tokens) && tokens[i+1].IsSymbol("."); {
				i += 2
			}
		case t.IsSymbol("(") || t.IsSymbol(")") || t.IsSymbol("[") || t.IsSymbol("]"):
		case !slices.ContainsFunc([]string{"cast", "any", "all", "array", "not", "is"}, t.Is):
			kept = append(kept, t)
		}
	}
	return kept
}

// comparedBefore returns the column with which the constant after some tokens is compared, or "".
func comparedBefore(tokens []parse.Token) string {
	tokens = withoutCasts(tokens)
	i := len(tokens) - 1
	for i > 0 && tokens[i].IsSymbol(",") && tokens[i-1].Kind == parse.TokenString {
		i -= 2
	}
	if i > 0 && tokens[i].Is("from") && tokens[i-1].Is("distinct") {
		i--
	}
	operand := i
	for operand >= 0 && isComparison(tokens[operand]) {
		operand--
	}
	if operand < 0 || operand == i || tokens[operand].Is("end") {
		return ""
	}
	return tokens[operand].Name()
}

// comparedAfter returns the column with which the constant before some tokens is compared, or "".
func comparedAfter(tokens []parse.Token) string {
	tokens = withoutCasts(tokens)
	i := slices.IndexFunc(tokens, func(t parse.Token) bool { return !isComparison(t) })
	if i <= 0 || tokens[i].Is("select") || tokens[i].Is("case") {
		return ""
	}
	for i+2 < len(tokens) && tokens[i+1].IsSymbol(".") {
		i += 2
	}
	return tokens[i].Name()
}
