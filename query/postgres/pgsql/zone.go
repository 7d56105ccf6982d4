package pgsql

import (
	"cmp"
	"slices"
	"strings"
	"time"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// A definition is translated for the time zone of its creator. Unless that is UTC, a view or policy records it
// in a comment on a line of its source. Those of earlier releases have no record, but a translation that
// depends on a zone other than UTC names it.
const zoneComment = "\n-- time zone: "

// zoneRecord returns the line that records the current time zone, or "".
func (a *analyzer) zoneRecord() string {
	return when(!a.env.IsUTC(), zoneComment+a.env.Zone.String())
}

// forDefinition returns o in the recorded time zone of a stored view or condition of a policy, or else in UTC.
func (o Options) forDefinition(stored string) Options {
	source := commentedSource(stored)
	if at := strings.LastIndex(source, zoneComment); at >= 0 {
		name, _, _ := strings.Cut(source[at+len(zoneComment):], "\n")
		if zone, err := pgvalue.Zone(name); err == nil {
			return o.in(zone)
		}
	}
	return o.in(time.UTC)
}

// zoneFunction gives an expression of a definition its time zone in a dump.
const zoneFunction = "kalam_in_zone"

// maxZones bounds the translations that are tried for one definition.
const maxZones = 8

// zonesOf returns the time zones for which stored may have been translated, starting with first.
func zonesOf(stored string, first *time.Location) []*time.Location {
	all := []*time.Location{first}
	add := func(zone *time.Location) {
		if !slices.ContainsFunc(all, func(z *time.Location) bool { return z.String() == zone.String() }) {
			all = append(all, zone)
		}
	}
	add(time.UTC)
	var last parse.Token
	for t := range parse.Tokens(stored) {
		if t.Kind == parse.TokenString && len(all) < maxZones && (last.IsSymbol("(") || last.IsSymbol(",")) && stored[t.Start] == '\'' {
			if zone, err := pgvalue.Zone(sqlquote.Unquote(stored[t.Start:t.End])); err == nil {
				add(zone)
			}
		}
		last = t
	}
	return all
}

// in returns o for another time zone, which also applies to literals.
func (o Options) in(zone *time.Location) Options {
	o.Zone, o.LiteralStyle = zone, nil
	return o
}

// useZone is Options.in for a running analysis.
func (a *analyzer) useZone(name string, at int32) {
	zone, err := pgvalue.Zone(name)
	a.check(at, err)
	a.Options, a.env.Zone, a.env.LiteralStyle = a.in(zone), zone, nil
}

// withOffsets calls translate. If wanted is set, it then adds their offsets to the timestamptz literals in
// the translated tree, so that they have the same values in every time zone.
func (a *analyzer) withOffsets(wanted bool, translate func()) {
	instants := map[*string]string{}
	a.env.OnInstant = func(literal *string, text string) { instants[literal] = text }
	defer func() { a.env.OnInstant = nil }()
	translate()
	for literal, text := range when(wanted, instants) {
		*literal = text
	}
}

// LocalView returns the query of a view for a reader: in the time zone of o if inZone is set, for the values
// within some extents unless these are nil, and with some long columns. That is the stored query if the view has
// no source in PostgreSQL's dialect, and the reader requires no long columns.
func LocalView(v *catalog.StoredView, o Options, inZone bool, long *extent.Set, columns parse.LongColumns) (string, error) {
	isRequired := columns != "" && columns != parse.AsNeeded
	if !isRequired && (o.BeforeConversions || roundsQuotients(v.Query)) {
		columns = ""
	}
	asStored := long == nil && columns == ""
	if !isRequired && !IsTranslatedView(v.Query) || asStored && len(zonesOf(v.Query, o.Zone)) == 1 {
		return v.Query, nil
	}
	v = new(*v)
	v.Table = o.Catalog.Catalog.TableNamed(v.Namespace, v.Name) // the query of a refresh has none
	source, form, ok := recordedSource(v, o)
	moves := inZone && form.Zone != o.Zone
	query, err := "", error(errNoSource)
	if ok && (moves || !asStored) {
		form.Extents, form.widens, form.longColumns = long, !asStored, columns
		if moves {
			form.Zone, form.LiteralStyle = o.Zone, &pgvalue.Style{Zone: form.Zone, Notation: form.Notation}
		}
		query, _, err = translateView(v, source, form)
	}
	if err != nil && !isRequired {
		return v.Query, nil
	}
	return query, err
}

// ViewZone returns the time zone that a dump must state for a view of any kind. It is empty if the view can
// be restored both in UTC and in the zone of o.
func ViewZone(v *catalog.StoredView, o Options) string {
	if !IsTranslatedView(v.Query) || len(zonesOf(v.Query, o.Zone)) == 1 {
		return ""
	}
	_, own, ok := recordedSource(v, o)
	_, plain, _ := recordedSource(v, o.in(time.UTC))
	return when(ok && (own.Zone != o.Zone || plain.Zone != time.UTC), own.Zone.String())
}

// takeZone applies the option pgcatalog.ZoneOption of a view, and returns the other options.
func (a ddlTranslator) takeZone(options []*pg.Node) []*pg.Node {
	return slices.DeleteFunc(options, func(n *pg.Node) bool {
		o := n.GetDefElem()
		if o.Defname == pgcatalog.ZoneOption {
			a.useZone(cmp.Or(o.Arg.GetString_().GetSval(), lastWord(o.Arg.GetTypeName().GetNames())), o.Location)
		}
		return o.Defname == pgcatalog.ZoneOption
	})
}

// inOwnZone calls translate for a whole expression, which may be nil, without a call of zoneFunction around it.
func (d *definer) inOwnZone(n *pg.Node, translate func(*pg.Node) *pg.Node) *pg.Node {
	f := n.GetFuncCall()
	if lastWord(f.GetFuncname()) != zoneFunction || len(f.Args) != 2 {
		return translate(n)
	}
	o, env := d.Options, d.env
	defer func() { d.Options, d.env = o, env }()
	d.useZone(f.Args[0].GetAConst().GetSval().GetSval(), f.Location)
	return translate(f.Args[1])
}

// keepsZone reports whether the definition is printed for a dump, and does not follow the writer's session.
func (r *restater) keepsZone() bool {
	return r.Catalog.Dumping && r.SQL != "" && !r.Default
}

// zones returns the time zones in which a guess is tried. A session could not tell that of a result.
func (r *restater) zones() []*time.Location {
	if r.keepsZone() {
		return zonesOf(r.SQL, r.Zone)
	}
	return []*time.Location{r.Zone}
}

// translationIn returns the translation of an expression for a time zone, or "" if it fails.
func (r *restater) translationIn(zone *time.Location, n *pg.Node, s *scope) (sql string) {
	succeeds(func() {
		d := &definer{analyzer: r.a, scope: s}
		column := r.Columns[0]
		if r.Kind == pgcatalog.DomainCheck {
			column.Type = pgvalue.Builtin(pgvalue.Bool)
		}
		aliases := r.a.names
		r.a.names = nameSet{} // each translation must get the same ones
		defer func() { r.a.names = aliases }()
		_, assigned := d.assignedIn(zone, n, column)
		sql = assigned.Node.String()
	})
	return sql
}

// findZone makes the time zone of a source that has not recorded it the current one.
func (r *restater) findZone(n *pg.Node, s *scope) {
	r.a.env.Zone = time.UTC
	plain := r.translationIn(time.UTC, n, s)
	for _, zone := range zonesOf(r.SQL, time.UTC)[1:] {
		name := literal(zone.String())
		if want := strings.Count(r.SQL, name); strings.Count(plain, name) < want && strings.Count(r.translationIn(zone, n, s), name) >= want {
			r.a.env.Zone = zone
			return
		}
	}
}

// neededZone returns the time zone that a dump must state for an expression. It is empty if the expression
// can be restored both in UTC and in the zone of the session.
func (r *restater) neededZone(n *pg.Node, s *scope) string {
	if !r.keepsZone() || r.Catalog.HidesOptions {
		return ""
	}
	own := r.a.env.Zone
	differs := func(zone *time.Location) bool {
		if zone.String() == own.String() {
			return false
		}
		sql := r.translationIn(own, n, s)
		return sql != r.translationIn(zone, n, s) || sql == "" && strings.Contains(r.SQL, literal(own.String()))
	}
	return when(differs(time.UTC) || differs(r.sessionZone), own.String())
}
