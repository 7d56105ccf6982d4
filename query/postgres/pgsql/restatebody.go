package pgsql

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// restateBody applies editCitext to the statements of an unquoted body, which PostgreSQL binds when it is created.
func restateBody(r *routinedef.Routine, o Options) string {
	pieces, err := parse.SplitVerbatim(r.Body)
	if err != nil {
		return r.Body
	}
	var body strings.Builder
	for _, piece := range pieces {
		sql := strings.TrimSpace(piece.Text())
		succeeds(func() { // a change may have made the statement invalid
			o.Embedding, o.Declared, o.Params = EmbeddingOf(r), nil, nil
			tree, a := printableTree(sql), newAnalyzer(sql, o)
			if editCitext(tree, a, false, func(n *pg.Node) {
				a.Catalog = new(*a.Catalog) // overloaded functions are not qualified
				a.Catalog.Path = append(slices.Clip(a.Catalog.Path), a.Catalog.Schema(r.Namespace))
				a.beginStatement(n)
				a.statement(n)
			}) {
				sql = deparsed(tree)
			}
		})
		body.WriteString(" " + sql + ";\n")
	}
	return body.String()
}

// EmbeddingOf returns the Embedding for a body that is only analyzed.
func EmbeddingOf(r *routinedef.Routine) *Embedding {
	return &Embedding{Variables: parameters{r}, Conflict: "use_column"}
}

// parameters implements Variables.
type parameters struct{ *routinedef.Routine }

func (p parameters) Has(path []string) (bool, error) {
	number, _ := p.Use(path)
	return number > 0, nil
}

func (p parameters) Use(path []string) (number int, t pgvalue.Type) {
	if len(path) > 1 && path[0] == p.Name {
		path = path[1:]
	}
	for i, input := range p.Inputs() {
		if input.Name != path[0] && path[0] != "$"+strconv.Itoa(i+1) {
			continue
		}
		fields := input.Type.Fields
		if len(path) == 1 {
			return i + 1, input.Type.Type
		}
		if at := slices.IndexFunc(fields, func(f pgvalue.Column) bool { return f.Name == path[1] }); at >= 0 {
			return i + 1, fields[at].Type
		}
	}
	return 0, t
}

func (parameters) Value(int) datum.Value { return datum.Value{} }
