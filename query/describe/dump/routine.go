package dump

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/routine/schedule"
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

// renewCalls gives the stored calls in all statements the identities that their functions get when they are
// restored. These differ from the present ones after the type of a parameter has been renamed.
func (s *Script) renewCalls() {
	var pairs []string
	for _, o := range s.Catalog.Objects().OfKind(catalog.RoutineObject) {
		r, err := routinedef.Decode(o)
		if err != nil { // routine has warned of it
			continue
		}
		old, next := callback.RoutineOf(o), callback.RoutineOf(o)
		if next.Detail = r.Printer(s.Catalog).InputTypes(","); next.Detail == old.Detail {
			continue
		}
		before, after := spellings(old), spellings(next)
		for i := range before {
			pairs = append(pairs, before[i], after[i])
		}
	}
	renewer := strings.NewReplacer(pairs...)
	for i, statement := range s.Statements {
		s.Statements[i] = renewer.Replace(statement)
	}
}

// spellings returns how the identity of a function begins in a call, in the source of an expression, and in
// that of a view or policy.
func spellings(r callback.Routine) []string {
	id := strings.TrimSuffix(r.String(), "}")
	escaped := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(id)
	return []string{strings.ReplaceAll(id, "'", "''"), strings.ReplaceAll(escaped, "'", "''"), escaped}
}

// warnOfLegacyRoutines names the routines whose behavior no statement can restore.
func (s *Script) warnOfLegacyRoutines() {
	for _, r := range routinedef.Legacy(s.Catalog) {
		s.warnf("%s %s is from an earlier release; once it is restored, it reaches the rows of only one user unless a statement names %s",
			r.Noun(), r.QualifiedName(), catalog.UserColumn)
	}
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

func (s *Script) schedule(o *catalog.Object) error {
	v, err := s.Reads.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	jobs, err := schedule.Jobs(s.Catalog, v)
	for _, j := range jobs {
		if j.Object == o {
			s.addf("SELECT cron.schedule_in_database(%s, %s, %s, 'kalam', %s, %t)",
				sqlquote.String(j.Name), sqlquote.String(j.Schedule), sqlquote.String(j.Command), sqlquote.String(j.Owner), j.Active)
		}
	}
	return err
}
