package dump

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
)

// userType adds a domain or composite type. Its statements are in PostgreSQL's dialect.
func (s *Script) userType(o *catalog.Object) (name string, _ error) {
	u, err := catalog.DefinitionOf[catalog.UserType](o)
	if err != nil {
		return "", err
	}
	name = strings.ToUpper(string(o.Kind)) + " " + qualified(o.Namespace, o.Name)
	if o.Kind == catalog.CompositeObject {
		var fields []string
		for _, f := range u.Type.Alias.Fields {
			fields = append(fields, sqlquote.Ident(f.Name)+" "+postgresType(f.Type))
		}
		s.addf("CREATE %s AS (%s)", name, strings.Join(fields, ", "))
		return name, nil
	}
	clauses := when(u.NotNull, " NOT NULL")
	if u.Default != nil {
		clauses += " DEFAULT " + u.Default.SQL
	}
	s.addf("CREATE %s AS %s%s", name, postgresType(u.Base()), clauses)
	for _, k := range u.Checks {
		s.addf("ALTER %s ADD CONSTRAINT %s CHECK (%s)%s", name, sqlquote.Ident(k.Name), k.SQL, when(k.NotValid, " NOT VALID"))
	}
	return name, nil
}

func postgresType(stored datum.Type) string {
	t := pgvalue.Of(stored)
	if t.UserName() != nil {
		return stored.Declared()
	}
	if t.IsArray() {
		return postgresType(*stored.Elem) + "[]"
	}
	if t.Modifier() < 0 {
		return t.Definition().Name
	}
	return t.Spell(t.Modifier())
}
