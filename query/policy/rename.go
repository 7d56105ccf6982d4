package policy

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/bind"
)

// Rename is the change of the name of a table, or of one of its columns.
type Rename struct {
	Before, After *catalog.Catalog
	Table         log.TableID
	From, To      string // the column, as the schemas spell it; empty if the table is renamed
}

// Policies returns new versions of the policies whose texts must change to keep their meaning. Only
// names are edited, and Created stays, so a policy of an earlier release keeps the rules of that release.
// inSource renames in the source that a translated condition may have recorded.
func (r Rename) Policies(inSource func(p *rights.Policy, condition string) (string, error)) (changed []*rights.Policy, _ error) {
	for _, t := range r.Before.AllTables() {
		for _, p := range r.Before.Rights().Policies(t.ID) {
			using, usingFollows := r.condition(p, p.Using)
			check, checkFollows := r.condition(p, p.Check)
			if !usingFollows || !checkFollows {
				return nil, depends(r.Before, p, "its condition would have another meaning with the name %q", cmp.Or(r.To, r.After.TableByID(r.Table).Name)).
					WithHint("give each table in the policy's subqueries an alias of its own, and qualify the columns")
			}
			if using != p.Using || check != p.Check || r.From == "" && t.ID == r.Table {
				var errUsing, errCheck error
				using, errUsing = inSource(p, using)
				check, errCheck = inSource(p, check)
				if err := cmp.Or(errUsing, errCheck); err != nil {
					return nil, err
				}
			}
			if using != p.Using || check != p.Check {
				next := *p
				next.Using, next.Check = using, check
				changed = append(changed, &next)
			}
		}
	}
	return changed, nil
}

// condition returns a text that binds to the same columns after the rename as sql did before, and
// reports whether there is one. A condition that does not parse stays as it is.
func (r Rename) condition(p *rights.Policy, sql string) (string, bool) {
	if sql == "" {
		return sql, true
	}
	before, err := planOf(r.Before, r.Before.TableByID(p.Table), p.Schema, sql, true)
	if err != nil || !slices.ContainsFunc(before.names, r.affects) && !slices.ContainsFunc(before.sources, r.moves) {
		return sql, true
	}
	sameColumn := func(a, b bind.Name) bool { return a.Column == b.Column }
	for _, explicit := range []bool{false, true} {
		text := r.rewrite(sql, before, explicit)
		if r.From == "" {
			text = r.retarget(sql, before)
		}
		after, err := planOf(r.After, r.After.TableByID(p.Table), p.Schema, text, true)
		if err == nil && slices.EqualFunc(before.names, after.names, sameColumn) {
			return text, true
		}
	}
	return sql, false
}

func (r Rename) renames(n bind.Name) bool { return n.Source.Table.ID == r.Table && n.Name == r.From }

// moves reports whether a subquery reads the table, and that is renamed.
func (r Rename) moves(s *bind.Source) bool { return r.From == "" && s.Table.ID == r.Table }

// retarget returns sql, whose plan is c, with the new name of the table. The old one becomes an alias.
func (r Rename) retarget(sql string, c planned) string {
	old, next := r.Before.TableByID(r.Table), r.After.TableByID(r.Table)
	type edit struct {
		end  int
		with string
	}
	edits := map[int]edit{} // by their offsets in sql
	for _, s := range c.sources {
		if !r.moves(s) {
			continue
		}
		at := c.offsetIn(sql, s.Written.Table.Position)
		e := edit{lastOfPath(sql, at).End, sqlquote.Qualified(next.Namespace, next.Name)}
		if after := parse.TokenAt(sql, e.end); !after.Is("as") && (after.Name() == "" || !strings.EqualFold(after.Name(), s.Written.Alias)) {
			e.with += " AS " + sqlquote.Ident(old.Name)
		}
		edits[at] = e
	}
	for _, n := range c.names {
		at := c.offsetIn(sql, n.Position)
		if path, starts, _ := parse.QualifiedName(sql, at); len(path) == 3 && r.moves(n.Source) && slices.Contains(c.sources, n.Source) {
			edits[at] = edit{end: starts[1]} // an alias has no schema
		}
	}
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(edits))) {
		sql = sql[:at] + edits[at].with + sql[edits[at].end:]
	}
	return sql
}

// affects reports whether n is the renamed column, or could be mistaken for it afterwards.
func (r Rename) affects(n bind.Name) bool {
	return r.renames(n) || !n.Qualified && strings.EqualFold(n.Name, r.To)
}

// rewrite returns sql, whose plan is c, with the new name. With explicit, it also qualifies the affected
// names, and keeps the old name as the alias of an item that ORDER BY refers to.
func (r Rename) rewrite(sql string, c planned, explicit bool) string {
	names, repeated := map[int]bind.Name{}, map[int]bool{} // by their offsets in sql
	for _, n := range c.names {
		if r.affects(n) {
			at := c.offsetIn(sql, n.Position)
			_, repeated[at] = names[at]
			names[at] = n
		}
	}
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(names))) {
		n, token := names[at], lastOfPath(sql, at)
		if !strings.EqualFold(token.Name(), n.Name) { // the parser has made up this reference
			continue
		}
		with := token.Text
		switch {
		case !r.renames(n):
		case !explicit:
			with = sqlquote.IfNeeded(r.To)
		case repeated[at] && parse.TokenAt(sql, token.End).Is("from"):
			with = sqlquote.Ident(r.To) + " AS " + sqlquote.Ident(r.From)
		default:
			with = sqlquote.Ident(r.To)
		}
		if explicit && !n.Qualified {
			with = sqlquote.Ident(n.Source.Written.Alias) + "." + with
		}
		sql = sql[:token.Start] + with + sql[token.End:]
	}
	return sql
}

// offsetIn converts a position in c.query to a byte offset in sql, the text that it was parsed from. The
// parser's own text is respelled, so it must not replace that of a stored policy.
func (c planned) offsetIn(sql string, position int) int {
	located := problem.As(c.query.Locate(problem.New(problem.SyntaxError, "position").At(position)))
	runes := []rune(sql)
	return len(string(runes[:min(cmp.Or(located.Position, 1)-1, len(runes))]))
}

// lastOfPath returns the last part of the dotted name at an offset.
func lastOfPath(sql string, at int) parse.Token {
	token := parse.TokenAt(sql, at)
	if dot := parse.TokenAt(sql, token.End); dot.IsSymbol(".") {
		return lastOfPath(sql, dot.End)
	}
	return token
}
