package iceberg

import (
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// access decides what the caller of a request may read.
type access struct {
	caller  identity.Caller
	catalog *catalog.Catalog
}

func (s *Catalog) accessOf(c echo.Context) *access {
	caller, _ := identity.FromContext(c.Request().Context()) // the zero Caller has no privileges
	return &access{caller: caller, catalog: s.State.Catalog()}
}

func (a *access) checkNamespace(name string) error {
	if name == catalog.SystemNamespace || !a.catalog.HasNamespace(name) || !authorize.For(a.catalog, a.caller).SeesPartOf(name) {
		return problem.New(problem.UnknownNamespace, "schema %q does not exist", name)
	}
	return nil
}

// levelSeparator joins the levels of a nested namespace.
const levelSeparator = "\x1f"

func (a *access) table(namespace, name string) (*catalog.Table, error) {
	// Spark resolves a metadata table such as app.orders.snapshots only after this error.
	if strings.Contains(namespace, levelSeparator) {
		return nil, problem.New(problem.UnknownTable, "table %q does not exist", name)
	}
	t, err := authorize.For(a.catalog, a.caller).TableFor(identity.Select, namespace, name)
	if err != nil {
		return nil, err
	}
	return t, a.checkTable(t)
}

// checkTable returns nil if the caller may read the files of t. Column privileges do not count.
func (a *access) checkTable(t *catalog.Table) error {
	if err := authorize.For(a.catalog, a.caller).Require(identity.Select, t); err != nil {
		return err
	}
	if t.ID < catalog.FirstUserTable || t.Topic != nil || t.IsQueue() {
		return problem.New(problem.Unsupported, "%s cannot be read through Iceberg", t.QualifiedName()).
			WithHint("the catalog has no system tables, queues or Kafka topics")
	}
	if !authorize.For(a.catalog, a.caller).ShowsAllRows(t) {
		return problem.New(problem.Forbidden, "Iceberg readers cannot enforce the row security of %s", t.QualifiedName()).
			WithHint("query it with SQL, or as a user with BYPASSRLS").Because(authorize.ErrDenied)
	}
	return authorize.For(a.catalog, a.caller).RequireHistory(t) // the files contain replaced and deleted rows
}
