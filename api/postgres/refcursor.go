package postgres

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/routine/cursor"
)

// findPortal is objects.portal, but also finds the cursors that routines have opened.
func (c *conn) findPortal(name, noun string) (*portal, error) {
	if err := c.adopt(name); err != nil {
		return nil, err
	}
	return c.objects.portal(name, noun)
}

// adopt turns the cursor that a routine has opened under a name, if any, into a portal.
func (c *conn) adopt(name string) error {
	if c.objects.portals[name] != nil {
		return nil
	}
	return c.session.TakeCursor(name, func(from *cursor.Cursor) error {
		p := &portal{statement: &statement{sql: "SELECT", tag: "SELECT"}, tag: "SELECT", started: true, position: from.Position, created: c.server.Engine.Clock.Now()}
		if p.rows.conn = c; from.NoScroll {
			p.options = cursorNoScroll
		}
		for _, column := range from.Columns {
			if column.Type.UserName() == nil && strings.HasPrefix(column.Type.String(), "reg") {
				return problem.New(problem.Unsupported, "a client cannot fetch the type %s from the cursor of a routine", column.Type).WithHint("cast it to text")
			}
			p.columns = append(p.columns, query.Column{Name: column.Name, Type: column.Type.Held.String(), Postgres: &column})
		}
		err := c.objects.addPortal(strings.Clone(name), p)
		for i := 0; err == nil && i < from.Rows.Len(); i++ {
			err = c.copyRow(from, i, &p.rows)
		}
		p.failed = err != nil
		return err
	})
}

func (c *conn) copyRow(from *cursor.Cursor, index int, to *spool) error {
	row, err := from.Rows.At(index)
	row = slices.Clone(row)
	for i := 0; err == nil && i < len(row); i++ {
		row[i], err = c.session.Style().Restyle(row[i], from.Columns[i].Type)
	}
	if err != nil {
		return err
	}
	return to.Row(row)
}
