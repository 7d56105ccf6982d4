package describe

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
)

// showSchemaHistory answers SHOW SCHEMA HISTORY FOR t: the versions of its columns, what each
// changed and when.
func (e *Engine) showSchemaHistory(st call.Statement, name parse.TableName) (result.Table, error) {
	t, err := st.Known(st.Catalog(e.Materializer), name)
	if err != nil {
		return result.Table{}, err
	}
	history := st.Catalog(e.Materializer).TableByID(catalog.SystemSchemaHistory)
	var rows [][]datum.Value
	before := &row.Schema{}
	for _, v := range t.Versions {
		created := datum.IntOf(datum.TimestampTZ, t.Created)
		if t.ID >= catalog.FirstUserTable { // the server's own tables have no history
			partition, key, err := access.AddressOf(history, []datum.Value{bigint(int64(t.ID)), integer(int(v.Version))})
			if err != nil {
				return result.Table{}, err
			}
			row, _, err := e.Materializer.Row(history, partition, key)
			switch {
			case err == nil:
				created = row.Row.Column(len(history.Schema().Columns) - 1)
			case t.IsPrivate() && problem.Is(err, problem.KeyNotFound):
				created = datum.IntOf(datum.TimestampTZ, st.Now)
			default:
				return result.Table{}, err
			}
		}
		rows = append(rows, []datum.Value{integer(int(v.Version)), datum.TextOf(strings.Join(schemaChanges(before, v), ", ")), created})
		before = v
	}
	return result.Table{Columns: columnsOf(fields("version", datum.Integer, "changes", datum.Text, "created", datum.TimestampTZ)), Rows: rows}, nil
}

// schemaChanges says what ALTER TABLE would, to come from one version to the next.
func schemaChanges(from, to *row.Schema) (changes []string) {
	for _, c := range from.Columns {
		if !slices.ContainsFunc(to.Columns, func(d row.Column) bool { return d.ID == c.ID }) {
			changes = append(changes, "DROP "+sqlquote.Ident(c.Name))
		}
	}
	for _, c := range to.Columns {
		if c.Hidden {
			continue
		}
		i := slices.IndexFunc(from.Columns, func(d row.Column) bool { return d.ID == c.ID })
		if i < 0 {
			changes = append(changes, "ADD "+columnText(c))
			continue
		}
		changes = append(changes, columnChanges(from.Columns[i], c)...)
	}
	return changes
}

func columnText(c row.Column) string {
	text := sqlquote.Ident(c.Name) + " " + c.Type.Declared()
	if c.NotNull {
		text += " NOT NULL"
	}
	if d := defaultText(c); !d.IsNull() {
		text += " DEFAULT " + d.Str()
	}
	return text
}

func columnChanges(from, to row.Column) (changes []string) {
	name := sqlquote.Ident(to.Name)
	if from.Name != to.Name {
		changes = append(changes, "RENAME "+sqlquote.Ident(from.Name)+" TO "+name)
	}
	if !from.Type.Equal(to.Type) {
		changes = append(changes, "ALTER "+name+" TYPE "+to.Type.Declared())
	}
	if a, b := from.Type.BaseEnum(), to.Type.BaseEnum(); a != nil && b != nil && len(a.Labels) != len(b.Labels) {
		changes = append(changes, "ALTER TYPE "+b.SQL()+" ADD VALUE")
	}
	if from.NotNull != to.NotNull {
		changes = append(changes, "ALTER "+name+either(to.NotNull, " SET", " DROP")+" NOT NULL")
	}
	if was, is := defaultText(from), defaultText(to); was.IsNull() != is.IsNull() || !is.IsNull() && was.Str() != is.Str() {
		if is.IsNull() {
			changes = append(changes, "ALTER "+name+" DROP DEFAULT")
		} else {
			changes = append(changes, "ALTER "+name+" SET DEFAULT "+is.Str())
		}
	}
	return changes
}
