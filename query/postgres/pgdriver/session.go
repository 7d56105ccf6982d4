package pgdriver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/setting"
)

// session returns the session of the statement, or nil.
func (p *processor) session() *session.Session { return session.Of(p.Local) }

// visibleCatalog returns the catalog of the transaction's snapshot, unless it has changed definitions.
func (p *processor) visibleCatalog() *catalog.Catalog {
	c := p.Catalog(p.driver.Materializer)
	if p.Isolation != nil && !c.IsPrivate() {
		return p.Isolation.Catalog
	}
	return c
}

// namesWiderTable reports whether a statement may name a table that has gained columns since the snapshot.
func (p *processor) namesWiderTable(text string) bool {
	then, now := p.visibleCatalog(), p.Catalog(p.driver.Materializer)
	if then == now {
		return false
	}
	wider := map[string]bool{}
	for _, t := range now.Tables() {
		if old := then.TableByID(t.ID); old != nil && len(t.Schema().Columns) > len(old.Schema().Columns) {
			wider[t.Name] = true
		}
	}
	for token := range parse.Tokens(text) {
		if wider[token.Name()] {
			return true
		}
	}
	return false
}

// view returns c as the session sees it.
func (p *processor) view(c *catalog.Catalog) *pgcatalog.View {
	return &pgcatalog.View{
		Catalog: c, Caller: p.Caller, Path: p.Local.Settings.Path(p.Namespace), Temporary: p.Caller.Login.Temporary,
		Computed: p.driver.Reads.Computed, SessionRows: p.sessionRows, Dumping: !p.Local.Settings.RowSecurity(),
		HidesOptions: !p.Local.Settings.ShowsTableOptions(),
		Search:       p.Local.Settings.Search(),
	}
}

func (p *processor) style() pgvalue.Style { return p.Local.Settings.Style() }

func (p *processor) zone() *time.Location { return p.Local.Settings.Zone() }

func (p *processor) sessionRows(relation string) []map[string]string {
	switch s := p.session(); {
	case relation == "pg_settings":
		return p.Local.Settings.Rows(p.driver.Sessions.SettingContext(p.Call))
	case relation == "pg_stat_activity":
		return p.driver.Sessions.ActivityRows(p.Call)
	case s != nil:
		return s.Rows(relation)
	}
	return nil
}

// inline records that the translation contains the current value of a part of the session.
func (p *processor) inline(name string) { p.volatile, p.inlined = true, append(p.inlined, name) }

// aside implements pgsql.Options.Aside. Custom settings are read when a statement runs.
func (p *processor) aside(translate func()) (readsSession bool) {
	before := p.inlined
	translate()
	readsSession = slices.ContainsFunc(p.inlined[len(before):], func(name string) bool { return !setting.IsCustom(name) })
	if readsSession {
		p.inlined = before
	}
	return readsSession
}

// checkInlined refuses a definition that would keep the values of this session.
func (p *processor) checkInlined(piece parse.Piece) error {
	if p.inlined == nil || !classify.IsDDL(piece) {
		return nil
	}
	tree, err := pgsql.Parse(piece.Text())
	if err != nil || tree.GetCreateTableAsStmt().GetObjtype() == pg.ObjectType_OBJECT_TABLE {
		return err
	}
	return p.refuseInlined(tree.GetCreateTableAsStmt() == nil)
}

// DefinitionOptions implements rebind.Translation.
func (d *Driver) DefinitionOptions(c *call.Call) (_ pgsql.Options, check func() error) {
	p := &processor{driver: d, Call: c}
	return p.options(c.Catalog(d.Materializer)), func() error { return p.refuseInlined(true) }
}

func (p *processor) refuseInlined(allowsCustom bool) error {
	for _, name := range p.inlined {
		if !setting.IsCustom(name) || !allowsCustom {
			return problem.New(problem.Unsupported, "this definition cannot read %s, which depends on the session", name).
				WithHint("policies and plain views can use current_user, jwt('claim') and custom settings such as app.tenant")
		}
	}
	return nil
}

// sessionCommand returns the tree of a statement for runCommand, or nil for any other.
func sessionCommand(piece parse.Piece) (*pg.Node, error) {
	if !classify.IsSessionCommand(piece) || parse.TransactionWord(piece) != "" {
		return nil, nil
	}
	if piece.FirstWord() == "show" && !piece.UsesSession() {
		if _, err := parse.Parse(piece); err == nil { // such as SHOW TABLES
			return nil, nil
		}
	}
	tree, err := pg.Parse(piece.Text())
	if err != nil || len(tree.Stmts) != 1 {
		return nil, problem.New(problem.SyntaxError, "%v", cmp.Or(err, errors.New("expected one statement")))
	}
	return tree.Stmts[0].Stmt, nil
}

// runCommand runs a statement for which classify.IsSessionCommand holds.
func (p *processor) runCommand(ctx context.Context, n *pg.Node, out result.Sink) (err error) {
	var t result.Table
	switch {
	case n.GetVariableShowStmt() != nil:
		t, err = p.show(n.GetVariableShowStmt().Name)
	case p.Describe:
	case n.GetVariableSetStmt() != nil:
		err = p.set(n.GetVariableSetStmt())
	case n.GetNotifyStmt() != nil:
		err = p.notify(ctx, n.GetNotifyStmt().Conditionname, n.GetNotifyStmt().Payload)
	case n.GetListenStmt() != nil:
		err = p.listen(n.GetListenStmt().Conditionname)
	case n.GetUnlistenStmt() != nil:
		err = p.unlisten(n.GetUnlistenStmt().Conditionname)
	case n.GetDiscardStmt() != nil:
		err = p.discard(ctx, n.GetDiscardStmt().Target)
	default:
		err = p.lockTables(ctx, n.GetLockStmt())
	}
	if err != nil {
		return err
	}
	p.session().Publish()
	return t.Send(out, result.Summary{Position: p.driver.Log.Position(), Warnings: p.warnings})
}

func (p *processor) show(name string) (t result.Table, err error) {
	if name == "all" {
		name = ""
	}
	if t, err = session.Show(&p.Local.Settings, name, p.driver.Sessions.SettingContext(p.Call)); p.Describe {
		t.Rows = nil
	}
	if name == "" {
		t.Columns = append(t.Columns, result.Column{Name: "description", Type: datum.Text.String()})
		for i := range t.Rows {
			t.Rows[i] = append(t.Rows[i], datum.TextOf(""))
		}
	}
	for i, c := range t.Columns {
		t.Columns[i].Postgres = &pgvalue.Column{Name: c.Name, Type: pgvalue.Builtin(pgvalue.Text)}
	}
	return t, err
}

func (p *processor) set(s *pg.VariableSetStmt) error {
	x, err := setting.Assignment(s)
	if err == nil {
		p.warnings, err = session.Set(&p.Local.Settings, x, p.driver.Sessions.SettingContext(p.Call))
	}
	return err
}

func (p *processor) discard(ctx context.Context, what pg.DiscardMode) error {
	all := what == pg.DiscardMode_DISCARD_ALL
	if all && (p.terms.Transaction != nil || p.HasFixedRole()) {
		return problem.New(problem.WrongState, "DISCARD ALL cannot run inside a transaction block").WithState("25001")
	}
	if all {
		p.Local.Settings.Discard()
		p.Local.Locks().UnlockAll(ctx)
		p.Local.Listener.UnlistenAll()
		p.Local.Prepared = nil
	}
	if all || what == pg.DiscardMode_DISCARD_SEQUENCES {
		p.Local.Drawn = drafting.Drawn{}
	}
	if all || what == pg.DiscardMode_DISCARD_TEMP {
		return p.driver.Sessions.DropTemporarySchema(ctx, p.Call, p.terms)
	}
	return nil
}
