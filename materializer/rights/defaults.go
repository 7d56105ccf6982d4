package rights

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/log"
)

// Default privileges are copied to the objects that a role creates. They are stored as grants whose
// Table is one of these IDs of system tables, on which nothing else can be granted.
const (
	FutureTables    log.TableID = 2 // also views, materialized views and queues
	FutureSequences log.TableID = 41
	FutureRoutines  log.TableID = 51 // identity.Connect stands for EXECUTE; see also Grant.Withholds
)

// Future returns the object of default privileges. An empty schema stands for all schemas.
func Future(kind log.TableID, creator, schema string) Object { return ObjectOf(schema, kind, creator) }

// IsFuture reports whether o is a result of Future.
func (o Object) IsFuture() bool {
	return o.Table == FutureTables || o.Table == FutureSequences || o.Table == FutureRoutines
}

// Creator returns the role to whose new objects a default privilege applies.
func (g *Grant) Creator() string { return g.On().Part() }

// Withholds reports whether g records that new routines do not get their usual grant to PUBLIC.
func (g *Grant) Withholds() bool {
	return g.Table == FutureRoutines && g.Role == Everybody && g.Schema == ""
}

// FutureKind returns the keyword for the objects of a default privilege.
func (g *Grant) FutureKind() string {
	if g.Table == FutureSequences {
		return "SEQUENCES"
	}
	if g.Table == FutureRoutines {
		return "FUNCTIONS"
	}
	return "TABLES"
}

// Defaults returns the default privileges that satisfy keep, in the same order on every node. They
// allow nothing themselves, so Grants and GrantsOn omit them.
func (r *Rights) Defaults(keep func(*Grant) bool) []*Grant {
	all := slices.DeleteFunc(slices.Concat(r.defaults.Values()...), func(g *Grant) bool { return !keep(g) })
	slices.SortStableFunc(all, func(a, b *Grant) int {
		return cmp.Or(cmp.Compare(a.Creator(), b.Creator()), cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Table, b.Table))
	})
	return all
}

// DefaultsNaming returns the default privileges in which a role is the creator or the grantee.
func (r *Rights) DefaultsNaming(role string) []*Grant {
	return r.Defaults(func(g *Grant) bool { return g.Role == role || g.Creator() == role })
}

// DefaultsIn returns the default privileges that are limited to o, if o is a schema.
func (r *Rights) DefaultsIn(o Object) []*Grant {
	return r.Defaults(func(g *Grant) bool { return o == Object{Schema: g.Schema} })
}

// grantsByRole returns the map that holds the grants on o.
func (r *Rights) grantsByRole(o Object) *cow.Map[string, []*Grant] {
	if o.IsFuture() {
		return &r.defaults
	}
	if o.IsUsage() {
		return &r.usage
	}
	return &r.grants
}
