package dump

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// define adds the statements that create an object. It returns what follows COMMENT ON and ALTER for it,
// or "" if the object has no such statements.
func (s *Script) define(o *catalog.Object) (name string, _ error) {
	switch o.Kind {
	case catalog.SchemaObject:
		return "SCHEMA " + sqlquote.Ident(o.Namespace), nil
	case catalog.RoutineObject:
		return s.routine(o)

	case catalog.TriggerObject:
		return s.trigger(o)

	case catalog.DomainObject, catalog.CompositeObject:
		return s.userType(o)

	case catalog.EnumObject: // Enum has created it
		return "TYPE " + qualified(o.Namespace, o.Name), nil

	case catalog.ExtensionObject:
		s.addf("CREATE EXTENSION IF NOT EXISTS %s WITH SCHEMA %s", sqlquote.Ident(o.Name), sqlquote.Ident(cmp.Or(o.Namespace, "pg_catalog")))
		return "EXTENSION " + sqlquote.Ident(o.Name), nil

	case catalog.ScheduleObject:
		return "", s.schedule(o)

	case catalog.SubscriptionObject, catalog.MirrorObject, catalog.WebhookObject:
		s.warnf("%s is omitted, because its definition has secrets", o)

	case catalog.SettingsObject:
		s.profile(o.Name)
	}
	return "", nil
}

// Object adds an object with its comment.
func (s *Script) Object(o *catalog.Object) {
	name, err := s.define(o)
	if err != nil {
		s.warnf("%s is omitted: %v", o, err)
	}
	if name != "" && o.Comment != "" {
		s.addf("COMMENT ON %s IS %s", name, sqlquote.String(o.Comment))
	}
	if s.complete && name != "" && o.Owner != "" && o.Owner != rights.Root && o.Kind != catalog.ExtensionObject {
		s.addf("ALTER %s OWNER TO %s", name, sqlquote.Ident(o.Owner))
	}
}

// objects adds the pending objects that are ready, each after the objects that it uses.
func (s *Script) objects(ready func(*catalog.Object) bool) {
	waits := func(u catalog.Use) bool { return slices.Contains(s.pending, s.Catalog.Objects().ByID(u.Object)) }
	for {
		i := slices.IndexFunc(s.pending, func(o *catalog.Object) bool { return ready(o) && !slices.ContainsFunc(o.Uses, waits) })
		if i < 0 {
			return
		}
		s.Object(s.pending[i])
		s.pending = slices.Delete(s.pending, i, i+1)
	}
}

// precedesTables reports whether an object can be created before any table.
func (s *Script) precedesTables(o *catalog.Object) bool {
	return s.precedesViews(o) && !slices.ContainsFunc(o.Uses, func(u catalog.Use) bool { return u.Table != 0 })
}

// precedesViews reports whether an object can be created before any view.
func (s *Script) precedesViews(o *catalog.Object) bool {
	return (o.Namespace != "" || o.Kind == catalog.ExtensionObject) && !o.IsAttached() && !slices.ContainsFunc(o.Uses, func(u catalog.Use) bool {
		t := s.Catalog.TableByID(u.Table)
		return u.View != "" || t != nil && t.Derived != nil
	})
}
