package usertype

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

func (s definer) createDomain(ctx context.Context, st *pg.CreateDomainStmt) error {
	return s.create(ctx, catalog.DomainObject, st.Domainname, func(u *catalog.UserType) (err error) {
		own := u.Type.Alias
		if u.Type, err = s.storedType(st.TypeName, st.CollClause); err != nil {
			return err
		}
		if below := u.Type.Domains(); below != nil {
			_, base := s.View().Catalog.Types().UserType(below[0].Namespace, below[0].Name)
			u.Default = base.Default
		}
		own.Domain, own.Base, u.Type.Alias = true, u.Type.Alias, own
		for _, n := range st.Constraints {
			err = cmp.Or(err, s.addConstraint(u, n.GetConstraint()))
		}
		return err
	})
}

func (s definer) addConstraint(u *catalog.UserType, k *pg.Constraint) error {
	switch k.Contype {
	case pg.ConstrType_CONSTR_NULL:
	case pg.ConstrType_CONSTR_NOTNULL:
		u.NotNull = true
	case pg.ConstrType_CONSTR_DEFAULT:
		return s.setDefault(u, k.RawExpr)
	case pg.ConstrType_CONSTR_CHECK:
		return s.addCheck(u, k)
	default:
		return problem.New(problem.SyntaxError, "a domain can have only DEFAULT, NOT NULL and CHECK")
	}
	return nil
}

func (s definer) translate(u *catalog.UserType, tree *pg.Node, isCheck bool) (catalog.DomainExpression, expr.Node, error) {
	x, sql, err := s.analyzer().Expression(tree, u.Type, isCheck)
	if err != nil {
		return x, nil, err
	}
	n, err := parse.Expr(sql)
	return x, n, err
}

// setDefault removes the default if tree is nil.
func (s definer) setDefault(u *catalog.UserType, tree *pg.Node) error {
	if u.Default = nil; tree == nil {
		return nil
	}
	x, n, err := s.translate(u, tree, false)
	if err != nil {
		return err
	}
	if x.Expr, u.Default = expr.Encode(n), &x; isCalled(&x) {
		return nil
	}
	if n, err = s.Fix(n); err == nil {
		_, err = expr.CompileLocal(expr.Extend(n), nil)
	}
	return parse.ExplainSelectOnly(expr.InDefault, s.Text, err)
}

func (s definer) addCheck(u *catalog.UserType, k *pg.Constraint) error {
	x, n, err := s.translate(u, k.RawExpr, true)
	if err != nil {
		return err
	}
	extended := n
	if s.Writer.Has(feature.Conversions) {
		extended = expr.Extend(n)
	}
	program, err := expr.Compile(extended, []datum.Field{{Name: catalog.DomainValue, Type: u.Type}})
	if err != nil {
		return parse.ExplainSelectOnly(expr.InCheck, s.Text, err)
	}
	x.Name, x.Expr, x.NotValid = cmp.Or(k.Conname, u.Type.Alias.Name+"_check"), expr.Encode(program.ToStore(n)), k.SkipValidation
	for i := 1; k.Conname == "" && slices.ContainsFunc(u.Checks, named(x.Name)); i++ {
		x.Name = u.Type.Alias.Name + "_check" + strconv.Itoa(i)
	}
	return putCheck(u, x)
}

func named(name string) func(catalog.DomainExpression) bool {
	return func(k catalog.DomainExpression) bool { return k.Name == name }
}

func putCheck(u *catalog.UserType, k catalog.DomainExpression) error {
	if slices.ContainsFunc(u.Checks, named(k.Name)) {
		return problem.New(problem.DuplicateObject, "constraint %q for domain %q already exists", k.Name, u.Type.Alias.Name)
	}
	u.Checks = append(u.Checks, k)
	slices.SortFunc(u.Checks, func(a, b catalog.DomainExpression) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

// takeCheck removes a constraint and returns it.
func takeCheck(u *catalog.UserType, name string) (k catalog.DomainExpression, _ error) {
	i := slices.IndexFunc(u.Checks, named(name))
	if i < 0 {
		return k, object.Missing("constraint %q of domain %q does not exist", name, u.Type.Alias.Name)
	}
	k = u.Checks[i]
	u.Checks = slices.Delete(u.Checks, i, i+1)
	return k, nil
}

// The values of AlterDomainStmt.Subtype, except that of VALIDATE CONSTRAINT.
const (
	setsDefault     = "T"
	setsNotNull     = "O"
	dropsNotNull    = "N"
	addsConstraint  = "C"
	dropsConstraint = "X"
)

func (s definer) alterDomain(ctx context.Context, st *pg.AlterDomainStmt) error {
	return s.changeDomain(ctx, st.TypeName, func(u *catalog.UserType) error {
		switch st.Subtype {
		case setsDefault:
			return s.setDefault(u, st.Def)
		case setsNotNull, dropsNotNull:
			u.NotNull = st.Subtype == setsNotNull
			return nil
		case addsConstraint:
			return s.addConstraint(u, st.Def.GetConstraint())
		}
		if st.MissingOk && !slices.ContainsFunc(u.Checks, named(st.Name)) {
			s.Noticef("constraint %q of domain %q does not exist, skipping", st.Name, u.Type.Alias.Name)
			return nil
		}
		k, err := takeCheck(u, st.Name)
		if err != nil || st.Subtype == dropsConstraint {
			return err
		}
		k.NotValid = false
		return putCheck(u, k)
	})
}

func (s definer) renameConstraint(ctx context.Context, st *pg.RenameStmt) error {
	return s.changeDomain(ctx, namesOf(st.Object), func(u *catalog.UserType) error {
		k, err := takeCheck(u, st.Subname)
		k.Name = st.Newname
		return cmp.Or(err, putCheck(u, k))
	})
}

// changeDomain changes a domain and the tables that use it in one transaction.
func (s definer) changeDomain(ctx context.Context, names []*pg.Node, change func(*catalog.UserType) error) error {
	var tables []*catalog.Table
	err := s.alter(ctx, catalog.DomainObject, names, func(o *catalog.Object, u *catalog.UserType) (err error) {
		if tables, err = s.ownedTables(o.Namespace, o.Name); len(tables) > 0 && s.Transaction() == nil {
			return write.ErrNeedsTransaction
		}
		return cmp.Or(err, change(u))
	})
	for i := 0; i < len(tables) && err == nil; i++ {
		err = s.alterTable(ctx, tables[i], "DROP CONSTRAINT IF EXISTS _domain") // any alteration copies and validates the constraints
	}
	return err
}
