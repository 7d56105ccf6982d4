package dump

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/routinedef"
)

func (s *Script) routine(o *catalog.Object) (name string, _ error) {
	r, err := routinedef.Decode(o)
	if err != nil {
		return "", err
	}
	s.addf("%s", r.SQL(s.Catalog))
	name = "ROUTINE " + qualified(o.Namespace, o.Name) + "(" + r.Printer(s.Catalog).InputTypes(", ") + ")"
	if s.complete {
		s.routineGrants(o, name)
	}
	return name, nil
}

func (s *Script) routineGrants(o *catalog.Object, name string) {
	if !slices.Contains(o.Grantees, rights.Everybody) {
		s.addf("REVOKE EXECUTE ON %s FROM PUBLIC", name)
	}
	for _, role := range o.Grantees {
		if role != rights.Everybody {
			s.addf("GRANT EXECUTE ON %s TO %s", name, sqlquote.Ident(role))
		}
	}
}
