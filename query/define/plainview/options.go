package plainview

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// SetOptions runs ALTER VIEW with SET or RESET.
func (s *Definer) SetOptions(ctx context.Context, st parse.AlterView) (result.Summary, error) {
	return s.Edit(ctx, func(d *ddl.Editor) error {
		old := d.Catalog.StoredView(s.NamespaceOf(st.View), st.View.Name)
		switch {
		case old == nil && st.IfExists:
			return nil
		case old == nil:
			return problem.New(problem.UnknownTable, "view %s.%s does not exist", s.NamespaceOf(st.View), st.View.Name)
		}
		next := *old
		if err := cmp.Or(authorize.For(d.Catalog, s.Caller).RequireOwner(old.Object()), setOptions(&next, st.Options)); err != nil {
			return err
		}
		return cmp.Or(s.MayReadAs(d.Catalog, old.Owner), d.CreateView(&next, true, old.Created).Err())
	})
}

func setOptions(v *catalog.StoredView, options []parse.Option) error {
	for _, o := range options {
		flag := map[string]*bool{"security_invoker": &v.Invoker, "security_barrier": &v.Barrier}[o.Name]
		if flag == nil {
			return problem.New(problem.Unsupported, "views have no option %q", o.Name).WithHint("the options are security_invoker and security_barrier")
		}
		on, err := pgvalue.ParseText(o.Value, pgvalue.Builtin(pgvalue.Bool), nil)
		if err != nil {
			return problem.New(problem.InvalidSetting, "invalid value for boolean option %q: %s", o.Name, o.Value)
		}
		*flag = on.Bool()
	}
	return nil
}
