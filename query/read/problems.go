package read

import (
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/duckerror"
	"kalamlog.dev/kalam/query/parse"
)

// readProblem converts an error of DuckDB for the plan's query to a problem that users understand,
// with the position in the text that they wrote.
func (p *Plan) readProblem(err error) error {
	var e *duck.Error
	if !errors.As(err, &e) {
		return err
	}
	q := duckerror.Translate(e, duckerror.Scope{Suggest: p.meantColumn, Missing: p.missingIn}).Because(err)
	if at := p.position(e.Position); at > 0 {
		q = q.At(at)
	}
	if q.Code != problem.UnknownColumn {
		return q
	}
	if q.Position == 0 && q.Subject != "" {
		q = q.At(parse.Locate(p.Text, q.Subject))
	}
	return parse.ExplainUnknownColumn(p.Text, q)
}

// missingIn returns a problem if the query uses a column that a table does not have, otherwise nil.
// In a subquery, DuckDB reports such a column as a missing table.
func (p *Plan) missingIn(table string, at int) *problem.Error {
	at = p.position(at) - 1
	if at < 0 {
		return nil
	}
	names, _, _ := parse.QualifiedName(string([]rune(p.Text)[at:]), 0)
	if len(names) < 2 || !strings.EqualFold(names[len(names)-2], table) {
		return nil
	}
	column := names[len(names)-1]
	for _, ref := range p.planner.Tables {
		if !strings.EqualFold(ref.Alias, table) {
			continue
		}
		for _, t := range p.Tables {
			if _, ok := columnIn(ref, t, names[len(names)-1:]); !ok && strings.EqualFold(t.Name, ref.Name) {
				return duckerror.NotInTable(column, table).WithHint("%s", p.meantColumn(column, ""))
			}
		}
	}
	return nil
}

// meantColumn returns a hint for a column that does not exist, "" if there is no similar one.
func (p *Plan) meantColumn(name, candidates string) string {
	if near := p.nearest(name, candidates); near != "" {
		return "did you mean \"" + near + "\"?"
	}
	return ""
}

// nearest returns the column that the user may have meant, from DuckDB's candidates and the tables'
// columns.
func (p *Plan) nearest(name, candidates string) string {
	var names []string
	for c := range strings.SplitSeq(candidates, ",") {
		c = strings.Trim(strings.TrimSpace(c), `"`)
		names = append(names, c[strings.LastIndexByte(c, '.')+1:])
	}
	for _, t := range p.Tables {
		for _, c := range t.Schema().Columns {
			if !c.Hidden {
				names = append(names, c.Name)
			}
		}
	}
	if slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) }) {
		return ""
	}
	return suggest.Closest(name, names)
}

// explainSameNames replaces the error with which DuckDB refuses a table that has two columns whose
// names differ only in case. Earlier releases allowed ALTER TABLE to add such a column.
func (p *Plan) explainSameNames(err error) error {
	if _, ok := errors.AsType[*duck.Error](err); !ok {
		return err
	}
	for _, t := range p.Tables {
		seen := map[string]string{}
		for _, name := range t.Schema().ColumnNames() {
			if other, ok := seen[strings.ToLower(name)]; ok {
				return problem.New(problem.Ambiguous, "columns %q and %q of %s differ only in case: the table can only be read by its key or an index",
					other, name, t.QualifiedName()).WithHint("rename one of them with ALTER TABLE ... RENAME COLUMN").Because(err)
			}
			seen[strings.ToLower(name)] = name
		}
	}
	return err
}
