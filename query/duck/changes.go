package duck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Changes selects the changes that lead from the rows at one moment to those at another.
type Changes struct {
	Since *Moment // nil: from the oldest change that is kept
	Until *Moment // nil: up to the present
}

// ownChanges returns a query with a row for each change, without those of predecessors.
func (p *past) ownChanges(ctx context.Context, s *Snapshot) (_ string, err error) {
	if until := p.Changes.Until; until == nil {
		err = p.endAtPresent()
	} else {
		p, err = p.at(until)
	}
	if err == nil {
		err = p.load(ctx, s)
	}
	if err == nil && p.Changes.Until != nil {
		p.until, err = p.untilClause()
	}
	since := ""
	if err == nil && p.Changes.Since != nil {
		since, err = p.sinceClause(ctx)
	}
	if err != nil {
		return "", err
	}
	return p.withoutUnknown(p.changesDefinition(since))
}

// endAtPresent selects all changes, except those of an open span.
func (p *past) endAtPresent() error {
	whole, err := p.state.Readiness().LastWhole(p.Table.ID, p.view.Position())
	if err != nil {
		return err
	}
	if whole.Covers(p.view.Position()) {
		p.ends, err = endsOf(p.view, p.Table)
		return err
	}
	p.Moment = Moment{Position: whole}
	err = p.setEnds()
	p.until = p.untilPosition()
	return err
}

// at returns the same table at a moment, which must lie within its history.
func (p *past) at(m *Moment) (*past, error) {
	other := &past{Past: &Past{Table: p.Table, Moment: *m, Changes: p.Changes, Known: p.Known}, step: p.step, name: p.name}
	if err := other.setEnds(); err != nil {
		return nil, err
	}
	return other, other.checkHistory()
}

// sinceClause returns the SQL clause that selects the changes after Since, if all of them are kept.
func (p *past) sinceClause(ctx context.Context) (string, error) {
	since, err := p.at(p.Changes.Since)
	if err == nil && p.Changes.Until != nil && since.isAfter(p) {
		err = problem.New(problem.InvalidValue, "since is later than until in CHANGES(%s)", p.Table.QualifiedName())
	}
	if err == nil {
		err = since.checkExpiredAfter(ctx)
	}
	if err != nil {
		return "", err
	}
	clause, err := since.untilClause()
	keyword, condition, _ := strings.Cut(clause, " ")
	return keyword + " NOT (" + condition + ")", err
}

// isAfter reports whether p is known to be later than other. A time and a position are not compared.
func (p *past) isAfter(other *past) bool {
	if p.ByTime || other.ByTime {
		return p.ByTime && other.ByTime && p.Time > other.Time
	}
	for id, end := range p.ends {
		if end > other.ends[id] {
			return true
		}
	}
	return false
}

// checkExpiredAfter returns an error if rows that were written after the moment may have expired. Rows
// expire in order, so that is impossible while an earlier row is kept.
func (p *past) checkExpiredAfter(ctx context.Context) error {
	expired := p.checkExpired()
	if !problem.Is(expired, problem.Trimmed) {
		return expired
	}
	if !p.ByTime {
		for id, end := range p.ends {
			if start, err := p.view.Start(log.Partition{Table: p.Table.ID, ID: id}); err != nil || end < start.Expired {
				return cmp.Or(err, expired)
			}
		}
		return nil
	}
	kept, err := p.conn.Text(ctx, fmt.Sprintf("SELECT count(*)::TEXT FROM (%s WHERE _timestamp <= make_timestamptz(%d) LIMIT 1)",
		p.changes(SystemColumns()), p.Time))
	if err == nil && kept == "0" {
		return expired
	}
	return err
}

// changesDefinition returns the query of ownChanges. Files hold only the key of a delete,
// so its values, which policies need too, come from the change that it replaced.
func (p *past) changesDefinition(since string) string {
	columns := FullColumns(p.Table)
	after := func(columns []string) string { return "(SELECT * FROM (" + p.changes(columns) + ") " + since + ")" }
	sql := "SELECT * FROM " + after(columns) + " WHERE _op <> 'delete'"
	if p.Table.Kind == catalog.Stream {
		return sql
	}
	system := SystemColumns()
	return sql + " UNION ALL SELECT o.* EXCLUDE (" + sqlquote.Idents(system) + "), d.* EXCLUDE (" + previousColumn + ") FROM (" + p.changes(columns) +
		") o JOIN " + after(slices.Concat(system, []string{previousColumn})) +
		" d ON o._partition = d._partition AND o._offset = d." + previousColumn + " WHERE d._op = 'delete'"
}
