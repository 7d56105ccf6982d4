package dump

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

func sequenceName(q *catalog.Sequence) string { return qualified(q.Namespace, q.Name) }

func sequenceOptions(q *catalog.Sequence) string {
	c := q.Counter
	return fmt.Sprintf("START WITH %d INCREMENT BY %d MINVALUE %d MAXVALUE %d", q.Start, c.Increment, c.Min, c.Max) + when(c.Cycle, " CYCLE")
}

// NextValue returns the default of a column with a sequence.
func NextValue(cat *catalog.Catalog, c row.Column) string {
	if q := cat.SequenceByID(c.Sequence()); q != nil {
		return "nextval(" + sqlquote.String(parse.QuotedName(q.Namespace, q.Name)) + ")"
	}
	return "nextval(NULL)" // an earlier schema version whose sequence was dropped
}

// Generation returns the expression of a generated column.
func Generation(c row.Column) string {
	n, _ := expr.Decode(c.Generated.Source) // the server has encoded it
	return conditionSQL(n)
}

// Generated returns the GENERATED clause of a column without the options of its sequence, or "".
func Generated(c row.Column) string {
	switch {
	case c.Generated != nil && c.Generated.Inlined == nil:
		return "GENERATED ALWAYS AS (" + Generation(c) + ") STORED"
	case c.Generated != nil:
		return "GENERATED ALWAYS AS (" + withSource(Generation(c), c.Generated.Inlined) + ") STORED"
	case c.Identity() != "":
		return "GENERATED " + string(c.Identity()) + " AS IDENTITY"
	}
	return ""
}

// columnSource returns the DEFAULT or GENERATED clause of a column after a space, or "".
func (s *Script) columnSource(t *catalog.Table, c row.Column) string {
	switch q := s.Catalog.SequenceByID(c.Sequence()); {
	case c.Generated != nil:
		return " " + Generated(c)
	case c.Default == nil, c.Default.OfDomain, s.isLateDefault(c), s.written(c.Default.Source) != "":
		return ""
	case q == nil:
		return " DEFAULT " + withFunctions(s.columnDefault(t, c), c.Default.Source)
	case c.Identity() != "":
		return " " + Generated(c) + " (SEQUENCE NAME " + sqlquote.Ident(q.Name) + " " + sequenceOptions(q) + ")"
	}
	return " DEFAULT " + NextValue(s.Catalog, c)
}

// isLateDefault reports whether c uses the sequence of an identity column, which may not exist yet when
// the table of c is created.
func (s *Script) isLateDefault(c row.Column) bool {
	q := s.Catalog.SequenceByID(c.Sequence())
	return q != nil && q.Identity && c.Identity() == ""
}

func (s *Script) lateDefaults(t *catalog.Table) {
	for _, c := range t.Schema().Columns {
		if s.isLateDefault(c) {
			s.addf("ALTER TABLE %s ALTER COLUMN %s SET DEFAULT %s", nameOf(t), sqlquote.Ident(c.Name), NextValue(s.Catalog, c))
		} else if c.Default != nil && !c.Default.OfDomain && s.written(c.Default.Source) != "" {
			s.addf("ALTER TABLE %s ALTER COLUMN %s SET DEFAULT %s", nameOf(t), sqlquote.Ident(c.Name), s.written(c.Default.Source))
		}
	}
}

// Sequence adds a sequence without its position.
func (s *Script) Sequence(q *catalog.Sequence) {
	s.addf("CREATE SEQUENCE %s AS %s %s", sequenceName(q), q.Type, sequenceOptions(q))
	s.comments(sequenceComments(q))
}

// createSequences adds the sequences that must precede their tables.
func (s *Script) createSequences(all []*catalog.Sequence) {
	for _, q := range all {
		if !q.Identity {
			s.Sequence(q)
		}
	}
}

// ownedSequences adds what can only follow CREATE TABLE.
func (s *Script) ownedSequences(t *catalog.Table) {
	for _, q := range s.Catalog.SequencesOf(t) {
		if q.Identity {
			s.comments(sequenceComments(q))
		} else if i := t.Schema().ColumnByID(q.Column); i >= 0 {
			s.addf("ALTER SEQUENCE %s OWNED BY %s.%s", sequenceName(q), nameOf(t), sqlquote.Ident(t.Schema().Columns[i].Name))
		}
	}
	s.lateDefaults(t)
}

func (s *Script) sequencePositions(ctx context.Context) error {
	for _, q := range s.Catalog.Sequences() {
		at, err := s.Sequences.Position(ctx, q)
		if err != nil {
			return err
		}
		if at.Called || at.Value != q.Start {
			s.addf("SELECT setval(%s, %d, %t)", sqlquote.String(sequenceName(q)), at.Value, at.Called)
		}
	}
	return nil
}
