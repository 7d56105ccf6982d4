package postgres

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
)

// The limits for the named statements and portals of a connection.
const (
	maxStatements  = 10_000
	maxPortals     = 256
	maxObjectBytes = 32 << 20
	// itemBytes estimates the memory for one column or parameter.
	itemBytes = 160
)

var errTooManyObjects = problem.New(problem.TooExpensive, "a connection can have at most %d prepared statements and %d cursors, of %s in total",
	maxStatements, maxPortals, size.Bytes(maxObjectBytes)).WithHint("close those that are no longer needed")

// objects holds the prepared statements and portals of a connection, which SQL and the protocol share.
type objects struct {
	statements map[string]*statement
	portals    map[string]*portal
	serial     int // of the last portal
	bytes      int
	spooled    int64
}

func (o *objects) statement(name string) (*statement, error) {
	if st := o.statements[name]; st != nil {
		return st, nil
	}
	return nil, problem.New(problem.UnknownStatement, "prepared statement %q does not exist", name)
}

func (o *objects) addStatement(name string, st *statement) error {
	if o.statements[name] != nil {
		return problem.New(problem.DuplicateStatement, "prepared statement %q already exists", name)
	}
	st.bytes = len(name) + len(st.source) + itemBytes*(len(st.params)+len(st.columns))
	if name != "" && (len(o.statements) >= maxStatements || o.bytes+st.bytes > maxObjectBytes) {
		return errTooManyObjects
	}
	o.statements[name], o.bytes = st, o.bytes+st.bytes
	return nil
}

func (o *objects) closeStatement(name string) {
	if st := o.statements[name]; st != nil {
		o.bytes -= st.bytes
		delete(o.statements, name)
	}
}

// closeStatements closes the named statements.
func (o *objects) closeStatements() {
	for name := range o.statements {
		if name != "" {
			o.closeStatement(name)
		}
	}
}

// portal finds a portal. noun is what an error calls it.
func (o *objects) portal(name, noun string) (*portal, error) {
	if p := o.portals[name]; p != nil {
		return p, nil
	}
	return nil, pgError("34000", "%s %q does not exist", noun, name)
}

func (o *objects) addPortal(name string, p *portal) error {
	if o.portals[name] != nil {
		return pgError("42P03", "cursor %q already exists", name)
	}
	if name != "" && (len(o.portals) >= maxPortals || o.bytes+p.bytes > maxObjectBytes) {
		return errTooManyObjects
	}
	o.serial++
	o.portals[name], o.bytes, p.serial = p, o.bytes+p.bytes, o.serial
	return nil
}

func (o *objects) closePortal(name string) {
	if p := o.portals[name]; p != nil {
		o.bytes -= p.bytes
		delete(o.portals, name)
		p.close()
	}
}

func (o *objects) closePortals(which func(*portal) bool) {
	for name, p := range o.portals {
		if which(p) {
			o.closePortal(name)
		}
	}
}

// rows returns the rows of pg_prepared_statements or pg_cursors, with values in text format.
func (o *objects) rows(relation string) (rows []map[string]string) {
	const layout = "2006-01-02 15:04:05.999999-07:00"
	switch relation {
	case "pg_prepared_statements":
		for name, st := range o.statements {
			rows = append(rows, map[string]string{
				"name": cString(name), "statement": st.source, "prepare_time": st.created.Format(layout), "from_sql": strconv.FormatBool(st.fromSQL),
				"parameter_types": strings.NewReplacer("[", "{", " ", ",", "]", "}").Replace(fmt.Sprint(oidsOf(st.params))),
			})
		}
	case "pg_cursors":
		for name, p := range o.portals {
			rows = append(rows, map[string]string{
				"name": cString(name), "statement": p.statement.source, "creation_time": p.created.Format(layout),
				"is_holdable": strconv.FormatBool(p.options&cursorHold != 0), "is_binary": strconv.FormatBool(p.options&cursorBinary != 0),
				"is_scrollable": strconv.FormatBool(p.options&cursorNoScroll == 0 && p.feed == nil),
			})
		}
	}
	return slices.DeleteFunc(rows, func(row map[string]string) bool { return row["name"] == "" })
}
