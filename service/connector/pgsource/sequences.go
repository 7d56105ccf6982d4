package pgsource

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/service/connector"
)

// sequences returns the last values of the sequences that the role may read, by their names in Kalam.
func (s *source) sequences(ctx context.Context) (map[[2]string]int64, error) {
	rows, err := s.query(ctx, "SELECT schemaname, sequencename, last_value FROM pg_sequences WHERE last_value IS NOT NULL")
	last := map[[2]string]int64{}
	for _, r := range rows {
		last[[2]string{s.namespace(r[0]), r[1]}], _ = strconv.ParseInt(r[2], 10, 64) // a bigint
	}
	return last, err
}

// setSequences moves sequences past their values in the source, and past those in the tables. It never moves
// one back.
func setSequences(ctx context.Context, c *connector.Change, last map[[2]string]int64) error {
	x, err := c.Transaction(ctx)
	if err != nil {
		return err
	}
	all := x.Catalog()
	for _, q := range all.Sequences() {
		extreme, bound := "max", "greatest"
		if q.Counter.Increment < 0 {
			extreme, bound = "min", "least"
		}
		var values []string
		if n, ok := last[[2]string{q.Namespace, q.Name}]; ok {
			values = append(values, strconv.FormatInt(n, 10))
		}
		for _, t := range slices.DeleteFunc(all.TablesUsing(q), func(t *catalog.Table) bool { return !follows(all, t, c) }) {
			if err := c.Materializer.AwaitLarge(ctx, t.ID); err != nil {
				return err
			}
			for _, column := range t.Schema().Columns {
				if column.Sequence() != q.ID || !column.Type.Kind.IsInteger() {
					continue
				}
				row, err := x.QueryRow(ctx, "SELECT "+extreme+"("+sqlquote.Ident(column.Name)+") FROM "+nameOf(t))
				if err != nil {
					return err
				} else if !row[0].IsNull() {
					values = append(values, row[0].String())
				}
			}
		}
		if values == nil {
			continue
		}
		name := sqlquote.String(sqlquote.Qualified(q.Namespace, q.Name))
		if err := x.Try(ctx, fmt.Sprintf("SELECT setval(%s, %s(nextval(%[1]s), %[3]s))", name, bound, strings.Join(values, ", "))); err != nil {
			c.Warnf("sequence %s is not set: %s", q.QualifiedName(), messageOf(err))
		}
	}
	return nil
}

func follows(in *catalog.Catalog, t *catalog.Table, c *connector.Change) bool {
	o := in.Objects().Feeder(t.ID)
	return o != nil && o.ID == c.ID
}
