package dump

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/session/profile"
	"kalamlog.dev/kalam/query/session/setting"
)

// profile adds the default settings of a role and its privileges on the database.
func (s *Script) profile(role string) {
	p, name := profile.Of(s.Catalog, role), sqlquote.Ident(role)
	if granted := p.Privileges &^ profile.Initial(role); granted != 0 {
		s.addf("GRANT %s ON DATABASE kalam TO %s", strings.Join(granted.Names(), ", "), name)
	}
	if revoked := profile.Initial(role) &^ p.Privileges; revoked != 0 {
		s.addf("REVOKE %s ON DATABASE kalam FROM %s", strings.Join(revoked.Names(), ", "), name)
	}
	with := new(options)
	with.rates(p.Rates)
	if len(*with) > 0 {
		s.addf("ALTER ROLE %s%s", name, with.String())
	}
	if role == rights.Everybody {
		name = "ALL"
	}
	s.settings(name, p.Settings)
	s.settings(name+" IN DATABASE kalam", p.InDatabase)
}

func (s *Script) settings(of string, assignments []string) {
	for _, a := range assignments {
		name, value, _ := strings.Cut(a, "=")
		s.addf("ALTER ROLE %s SET %s = %s", of, sqlquote.Ident(name), setting.Literal(name, value))
	}
}
