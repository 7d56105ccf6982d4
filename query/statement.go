package query

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/admin"
	"kalamlog.dev/kalam/query/admin/topic"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/query/define/security"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/setting"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/privilege"
)

// A new statement begins here: with a case in execute if it gives rows as they come or writes some,
// else in answer. Without one it is refused as not supported. The case says in which package it
// runs; its type is made in query/parse.

// execute runs a prepared statement. w is the same statement, or nil.
func (e *Engine) execute(ctx context.Context, st call.Statement, p *read.Prepared, w *write.Prepared, terms write.Terms, out Sink) error {
	if err := checkParameters(p, st.Call); err != nil {
		return err
	}
	if err := checkInTransaction(p.Statement, terms); err != nil {
		return err
	}
	switch p.Statement.(type) {
	case parse.Select, parse.Decode, parse.Explain, parse.Show:
		if err := terms.Transaction.CatchUp(ctx); err != nil {
			return err
		}
	}
	if privilege.Needs(p.Statement) != 0 {
		if err := e.policies.RefreshCatalogOf(ctx, &st.Caller, st.CatchUp); err != nil {
			return err
		}
	} else if err := e.CheckCaller(&st.Caller); err != nil {
		return err
	}
	if st.Actor != nil {
		if err := e.CheckCaller(st.Actor); err != nil {
			return err
		}
	}
	st = asMaintenance(st, p.Statement)
	switch x := p.Statement.(type) {
	case parse.Select:
		return e.reads.Run(ctx, st, p.Query, terms.Changes(), out)
	case parse.Decode:
		return e.topics.Decode(ctx, st, p.Query, terms, out)
	case parse.Insert:
		return e.writes.Insert(ctx, st, terms, w, x, out)
	case parse.Update:
		return e.writes.Update(ctx, st, terms, w, x, out)
	case parse.Delete:
		return e.writes.Delete(ctx, st, terms, w, x, out)
	case parse.Merge:
		return e.writes.Merge(ctx, st, terms, w, x, out)
	case parse.Truncate:
		return e.truncate(ctx, st, terms, x, out)
	case parse.Take:
		return e.take(ctx, st, terms, x, out)
	case parse.ExecuteAs:
		return e.executeAs(ctx, st, terms, x, out)
	case parse.Explain:
		return explainDependent(st.Catalog(e.Materializer), st.Caller, e.explain(ctx, st, x, p.Query, terms, out))
	}
	e.statements.WithLabelValues("other").Inc()
	notices := define.Notices(st.Catalog(e.Materializer), st, p.Statement)
	table, sum, err := e.answer(ctx, st, p.Statement, terms)
	if sum.Notices = notices; err != nil {
		if terms.Once.HasReceipt() { // the statement knows of its batch, and may have undone it
			terms.Once.Pass()
		}
		e.noteRefusal(st, p.Statement, err)
		return explainDependent(st.Catalog(e.Materializer), st.Caller, err)
	}
	if err := e.takeEffect(ctx, p.Statement, terms); err != nil {
		return err
	}
	if sum.PlanCache = st.PlanCache; sum.Position.IsZero() {
		sum.Position = e.Log.Position()
	}
	return table.Send(out, sum)
}

// answer runs a statement whose answer is at hand when it ends: rows, or a summary alone.
func (e *Engine) answer(ctx context.Context, st call.Statement, statement parse.Statement, terms write.Terms) (t result.Table, sum Summary, err error) {
	if st, err = e.renewed(st, statement); err != nil {
		return t, sum, err
	}
	if err := cmp.Or(mayKnow(st.Catalog(e.Materializer), st, statement), checkTemporary(st, statement), e.requireTenancy(ctx, st.Text, statement)); err != nil {
		return t, sum, err
	}
	once := terms.Once
	switch x := statement.(type) {
	case parse.CreateSchema:
		sum, err = e.definitions.CreateSchema(ctx, st, once, x)
	case parse.DropTable, parse.DropView, parse.DropType, parse.DropSchema:
		sum, err = e.definitions.Drop(ctx, st, once, x)
	case parse.CreateTable:
		sum, err = e.definitions.CreateTable(ctx, st, once, x)
	case parse.CreateTableAs:
		sum, err = e.definitions.CreateTableAs(ctx, st, once, x)
	case parse.AlterTable:
		sum, err = e.definitions.AlterTable(ctx, st, once, x)
	case parse.DropSeveral:
		sum, err = e.definitions.DropSeveral(ctx, st, once, x)
	case parse.UndropTables:
		sum, err = e.definitions.Undoer(st, once).Tables(ctx, x, e.runnerAfter(st.Call))
	case parse.UndropColumn:
		sum, err = e.definitions.Undoer(st, once).Column(ctx, x)
	case parse.UndropRows:
		sum, err = e.definitions.Undoer(st, once).Rows(ctx, x)
	case parse.ClearDropped:
		sum, err = e.definitions.Undoer(st, once).Clear(ctx, x)
	case parse.CreateIndex:
		sum, err = e.definitions.CreateIndex(ctx, st, once, x)
	case parse.DropIndex:
		sum, err = e.definitions.DropIndex(ctx, st, once, x)
	case parse.CreateType:
		sum, err = e.definitions.CreateType(ctx, st, once, x)
	case parse.AlterType:
		sum, err = e.definitions.AlterType(ctx, st, once, x)
	case parse.CreateView:
		sum, err = e.definitions.Views(st, once).Create(ctx, x)
	case parse.AlterView:
		sum, err = e.definitions.Views(st, once).SetOptions(ctx, x)
	case parse.CreateDerived:
		sum, err = e.definitions.Derived(st, once).Create(ctx, x)
	case parse.CreateSequence:
		sum, err = e.definitions.CreateSequence(ctx, st, once, x)
	case parse.AlterSequence:
		sum, err = e.definitions.AlterSequence(ctx, st, once, x)
	case parse.DropSequence:
		sum, err = e.definitions.DropSequence(ctx, st, once, x)
	case parse.Comment:
		sum, err = e.definitions.Comment(ctx, st, once, x)
	case parse.Rebuild:
		sum, err = e.definitions.Derived(st, once).Rebuild(ctx, x)
	case parse.CreatePolicy:
		sum, err = e.definitions.Security(st, once).CreatePolicy(ctx, x)
	case parse.AlterPolicy:
		sum, err = e.definitions.Security(st, once).AlterPolicy(ctx, x)
	case parse.DropPolicy:
		sum, err = e.definitions.Security(st, once).DropPolicy(ctx, x)
	case parse.CreateRole:
		sum, err = e.definitions.Security(st, once).CreateRole(ctx, x)
	case parse.AlterRole:
		sum, err = e.definitions.Security(st, once).AlterRole(ctx, x)
	case parse.DropRole:
		sum, err = e.definitions.Security(st, once).DropRole(ctx, x)
	case parse.Grant:
		sum, err = e.definitions.Security(st, once).Grant(ctx, x)
	case parse.DefaultPrivileges:
		sum, err = e.definitions.Security(st, once).DefaultPrivileges(ctx, x)
	case parse.SetOwner:
		sum, err = e.definitions.SetOwner(ctx, st, once, x)
	case parse.CreateToken:
		t, sum, err = e.definitions.Security(st, once).CreateToken(ctx, x)
	case parse.RotateTokenKey:
		sum, err = e.definitions.Security(st, once).RotateTokenKey(ctx, x)
	case parse.DropToken:
		sum, err = e.definitions.Security(st, once).DropToken(ctx, x)
	case parse.GrantRole:
		sum, err = e.definitions.Security(st, once).GrantRole(ctx, x)
	case parse.CreateStorage:
		sum, err = e.definitions.CreateStorage(ctx, st, once, x)
	case parse.AlterStorage:
		sum, err = e.definitions.AlterStorage(ctx, st, once, x)
	case parse.DropStorage:
		sum, err = e.definitions.DropStorage(ctx, st, once, x)
	case parse.Connector:
		t, sum, err = e.defineConnector(ctx, st, x)
	case parse.CheckStorage:
		t, err = e.admin.CheckStorage(ctx, st, x)
	case parse.CreateTopic:
		sum, err = e.topics.Create(ctx, st, once, x)
	case parse.ResetOffsets:
		t, err = e.topics.ResetOffsets(ctx, st, x)
	case parse.Show:
		t, err = e.show(ctx, st, x, terms)
	case parse.ShowCreate:
		t, sum, err = e.descriptions.ShowCreate(ctx, st, x)
	case parse.Describe:
		t, err = e.descriptions.Describe(st, x.Table)
	case parse.FlushTable:
		t, err = e.admin.StartJob(ctx, st, x.Table, admin.Jobs.Flush)
	case parse.RepairTable:
		t, err = e.admin.RepairTable(ctx, st, x)
	case parse.CompactTable:
		t, err = e.admin.StartJob(ctx, st, x.Table, admin.Jobs.Compact)
	case parse.Purge:
		t, sum, err = e.admin.Purge(ctx, st, once, x)
	case parse.KillJob:
		sum, err = e.admin.KillJob(ctx, st, x)
	case parse.KillLiveQuery:
		sum, err = e.admin.KillLiveQuery(ctx, st, once, x)
	case parse.KillQuery:
		sum, err = admin.KillQuery(e.activity, st.Caller, x.ID)
	case parse.ClearStatistics:
		err = admin.ClearStatistics(e.activity, st.Caller)
	case parse.ClearCache:
		err = e.clearCache(st)
	case parse.Subscribe:
		err = problem.New(problem.Unsupported, "SUBSCRIBE TO gives a stream of events, not a result").
			WithHint("use kalam subscribe 'SELECT ...', or GET /v1/subscribe?sql=SELECT...")
	default:
		err = problem.New(problem.Unsupported, "this statement is not supported")
	}
	return t, sum, err
}

func (e *Engine) show(ctx context.Context, st call.Statement, x parse.Show, terms write.Terms) (result.Table, error) {
	if x.What == "consumer groups" {
		return e.topics.ShowGroups(ctx, st)
	}
	if x.What == "dropped" {
		return e.definitions.Undoer(st, terms.Once).Show()
	}
	return e.descriptions.Show(ctx, st, x, terms.Changes())
}

// columns returns the result columns of a statement, or nil if it returns no rows.
func (e *Engine) columns(ctx context.Context, st call.Statement, statement parse.Statement) ([]Column, error) {
	switch x := statement.(type) {
	case parse.Select:
		return e.reads.Describe(ctx, st.Call, x.Text)
	case parse.Insert, parse.Update, parse.Delete, parse.Merge, parse.Truncate:
		return e.writes.Describe(ctx, st, x)
	case parse.Explain:
		return new(read.Explanation).Table().Columns, nil
	case parse.ShowSetting:
		t, err := session.Show(&st.Local.Settings, x.Name, new(setting.Context))
		return t.Columns, err
	case parse.Show, parse.ShowCreate, parse.Describe: // these change nothing
		t, _, err := e.answer(ctx, st, x, write.Terms{})
		return t.Columns, err
	case parse.Decode:
		columns, err := e.reads.Describe(ctx, st.Call, x.Query.Text)
		return topic.DecodedColumns(columns), st.Inner(err, x.Query.Text)
	case parse.Take:
		return e.writes.DescribeTake(st, x)
	case parse.CreateToken:
		return security.TokenColumns, nil
	case parse.RepairTable:
		return admin.RepairColumns, nil
	case parse.Connector:
		if x.Action == parse.VerifyConnector {
			return connectordef.VerifyColumns, nil
		}
	case parse.CheckStorage:
		return admin.StorageCheckColumns, nil
	case parse.ResetOffsets:
		return describe.Offsets(nil).Columns, nil
	case parse.FlushTable, parse.CompactTable, parse.Purge:
		return admin.JobResult("").Columns, nil
	case parse.ExecuteAs, parse.Subscribe:
		return nil, problem.New(problem.Unsupported, "this statement cannot be described without running it").At(1)
	}
	return nil, nil
}

func checkParameters(p *read.Prepared, c *call.Call) error {
	if p.Params > len(c.Params) {
		return problem.New(problem.BadRequest, "not every parameter has a value: the statement takes %d, the request gives %d", p.Params, len(c.Params))
	}
	return nil
}
