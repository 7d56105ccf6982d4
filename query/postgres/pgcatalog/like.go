package pgcatalog

import (
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// The bits of the INCLUDING options of LIKE, as PostgreSQL's parser sets them.
const (
	likeComments = 1 << iota
	_            // COMPRESSION
	likeConstraints
	likeDefaults
	likeGenerated
	likeIdentity
	likeIndexes
)

// Like is a LIKE clause of CREATE TABLE.
type Like struct {
	Schema, Name string
	Options      uint32
	Target       string // the quoted name of the new table
}

// Expand returns the columns and constraints for which a LIKE clause stands, and the statements that
// must follow CREATE TABLE.
func (v *View) Expand(server Server, l Like) (elements, statements []string, _ error) {
	s := &snapshot{View: v, Server: server, inventory: v.load(nil)}
	c := s.find(l.Schema, l.Name)
	switch {
	case c == nil:
		return nil, nil, s.missingRelation(l.Schema, l.Name)
	case c.index != nil || c.sequence != nil:
		return nil, nil, problem.New(problem.Unsupported, "relation %q is invalid in LIKE clause", l.Name).WithState("42809")
	case !s.allows(s.Caller, identity.Select, c):
		return nil, nil, problem.New(problem.Forbidden, "permission denied for table %s", l.Name)
	}
	for _, a := range s.columnsOf(c) {
		elements = append(elements, Identifier(a.Name)+" "+s.CastType(c.declared(a))+when(a.NotNull && c.query == nil, " NOT NULL")+l.value(s, c, a))
		if comment, _ := s.description(c.oid, a.Number); comment != "" && l.has(likeComments) {
			statements = append(statements, "COMMENT ON COLUMN "+l.Target+"."+Identifier(a.Name)+" IS "+literal(comment))
		}
	}
	return append(elements, l.constraints(s, c)...), append(statements, l.indexes(s, c)...), nil
}

func (l Like) has(option uint32) bool { return l.Options&option != 0 }

// value returns the clause that supplies the values of a column, if it is included.
func (l Like) value(s *snapshot, c *class, a Column) string {
	switch stored := c.stored(a); {
	case stored.Identity() != "" && l.has(likeIdentity):
		q := s.Catalog.SequenceByID(stored.Sequence())
		return fmt.Sprintf(" GENERATED %s AS IDENTITY (START %d INCREMENT %d MINVALUE %d MAXVALUE %d%s)",
			stored.Identity(), q.Start, q.Counter.Increment, q.Counter.Min, q.Counter.Max, when(q.Counter.Cycle, " CYCLE"))
	case !c.hasDefault(stored):
	case stored.Generated != nil && l.has(likeGenerated):
		return " GENERATED ALWAYS AS (" + s.columnDefault(c, a, false) + ") STORED"
	case stored.Generated == nil && l.has(likeDefaults):
		return " DEFAULT " + s.columnDefault(c, a, false)
	}
	return ""
}

func (l Like) constraints(s *snapshot, c *class) (all []string) {
	for _, k := range c.constraints {
		switch {
		case k.check != nil && l.has(likeConstraints):
			all = append(all, "CONSTRAINT "+Identifier(k.name)+" "+strings.TrimSuffix(s.constraintDefinition(k, false), " NOT VALID"))
		case k.index != nil && l.has(likeIndexes):
			all = append(all, s.constraintDefinition(k, false))
		}
	}
	return all
}

func (l Like) indexes(s *snapshot, c *class) (all []string) {
	ofConstraint := map[*class]bool{}
	for _, k := range c.constraints {
		ofConstraint[k.index] = true
	}
	for _, i := range c.indexes {
		if l.has(likeIndexes) && !ofConstraint[i] {
			names := Identifier(i.name) + " ON " + s.Qualified(c.namespace, c.name)
			all = append(all, strings.Replace(s.indexDefinition(i, 0, false), names, "ON "+l.Target, 1))
		}
	}
	return all
}
