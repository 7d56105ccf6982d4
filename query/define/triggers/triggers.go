// Package triggers runs the statements that define triggers.
package triggers

import (
	"context"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/define/object"
)

// Kind returns the statements of triggers.
func Kind() object.Kind {
	return object.Kind{Define: define, Find: find, Types: []pg.ObjectType{pg.ObjectType_OBJECT_TRIGGER}, OnChange: checkRename}
}

func define(s *object.Statement, n *pg.Node) object.Action {
	if st := n.GetCreateTrigStmt(); st != nil {
		return func(ctx context.Context) error {
			return s.Edit(ctx, func(d *ddl.Editor) error { return create(ctx, s, d, st) })
		}
	}
	if st := n.GetAlterTableStmt(); slices.ContainsFunc(st.GetCmds(), func(c *pg.Node) bool { return states[c.GetAlterTableCmd().GetSubtype()] != "" }) {
		return func(ctx context.Context) error {
			return s.Edit(ctx, func(d *ddl.Editor) error { return alterTable(ctx, s, d, st) })
		}
	}
	return nil
}

func find(s *object.Statement, _ pg.ObjectType, name *pg.Node) (*catalog.Object, error) {
	parts := name.GetList().GetItems()
	schema, table := object.Name(parts[:len(parts)-1])
	r, err := relationNamed(s, schema, table)
	if err != nil {
		return nil, err
	}
	_, own := object.Name(parts)
	return named(s, r, own)
}

func named(s *object.Statement, r relation, name string) (*catalog.Object, error) {
	if o := r.trigger(s.View().Catalog, name); o != nil && name != triggerdef.KeysDisabled {
		return o, nil
	}
	return nil, object.Missing("trigger %q for table %q does not exist", name, r.name)
}

var errReserved = problem.New(problem.InvalidDefinition, "the trigger name %q is reserved", triggerdef.KeysDisabled).WithState("42939")

func checkRename(_ context.Context, _ *object.Statement, _ *ddl.Editor, c object.Change) error {
	if c.New != nil && c.New.Kind == catalog.TriggerObject && c.New.Name == triggerdef.KeysDisabled {
		return errReserved
	}
	return nil
}

// states has the values of triggerdef.Definition.Enabled that the actions of ALTER TABLE set.
var states = map[pg.AlterTableType]string{
	pg.AlterTableType_AT_EnableTrig: triggerdef.Origin, pg.AlterTableType_AT_DisableTrig: triggerdef.Disabled,
	pg.AlterTableType_AT_EnableTrigAll: triggerdef.Origin, pg.AlterTableType_AT_DisableTrigAll: triggerdef.Disabled,
	pg.AlterTableType_AT_EnableTrigUser: triggerdef.Origin, pg.AlterTableType_AT_DisableTrigUser: triggerdef.Disabled,
	pg.AlterTableType_AT_EnableAlwaysTrig: triggerdef.Always, pg.AlterTableType_AT_EnableReplicaTrig: triggerdef.Replica,
}

func alterTable(ctx context.Context, s *object.Statement, d *ddl.Editor, st *pg.AlterTableStmt) error {
	r, err := ownRelation(s, st.Relation)
	if st.MissingOk && problem.Is(err, problem.UnknownTable) {
		s.Noticef("%s, skipping", problem.As(err).Message)
		return nil
	}
	if err == nil && r.view != nil {
		return r.errView("the triggers of a view cannot be disabled; drop them")
	}
	for i := 0; err == nil && i < len(st.Cmds); i++ {
		action := st.Cmds[i].GetAlterTableCmd()
		err = enable(ctx, s, d, r, action)
		if err == nil && (action.Subtype == pg.AlterTableType_AT_EnableTrigAll || action.Subtype == pg.AlterTableType_AT_DisableTrigAll) {
			err = enableKeys(ctx, s, d, r.table, states[action.Subtype] == triggerdef.Origin)
		}
	}
	return err
}

func enable(ctx context.Context, s *object.Statement, d *ddl.Editor, r relation, action *pg.AlterTableCmd) error {
	state := states[action.Subtype]
	if state == "" {
		return problem.New(problem.Unsupported, "ENABLE and DISABLE TRIGGER cannot be combined with other actions").WithHint("use a statement for each")
	}
	all, err := triggerdef.On(d.Catalog, r.table.ID)
	if action.Name != "" && err == nil {
		_, err = named(s, r, action.Name)
	}
	for _, g := range all {
		if err == nil && g.Enabled != state && (action.Name == "" || action.Name == g.Object.Name) {
			g.Enabled = state
			r.invalidateWrites(s, d.Catalog)
			err = s.Put(ctx, d, *g.Object, g.Definition)
		}
	}
	return err
}

// enableKeys switches the foreign keys on either side of t.
func enableKeys(ctx context.Context, s *object.Statement, d *ddl.Editor, t *catalog.Table, on bool) error {
	switch o := triggerdef.Named(d.Catalog, t.ID, triggerdef.KeysDisabled); {
	case o == nil && !d.Catalog.HasForeignKeys(t.ID):
	case !s.Caller.Admin:
		return problem.New(problem.Forbidden, "permission denied: only administrators can switch the foreign keys of %s", t.QualifiedName()).
			WithHint("TRIGGER USER leaves them enabled")
	case o != nil && on:
		return s.Drop(ctx, d, false, o)
	case o == nil && !on:
		relation{table: t}.invalidateWrites(s, d.Catalog)
		return s.Put(ctx, d, relation{table: t}.newObject(triggerdef.KeysDisabled),
			triggerdef.Definition{Events: triggerdef.Insert | triggerdef.Update | triggerdef.Delete, Enabled: triggerdef.Always})
	}
	return nil
}
