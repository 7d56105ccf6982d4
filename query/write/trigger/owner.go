package trigger

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

var ownerColumn = pgvalue.Column{Name: catalog.UserColumn, Type: pgvalue.Builtin(pgvalue.Text)}

// KeepsCallerRows returns routinedef.Definition.CallerRows for the function of a trigger.
func KeepsCallerRows(c *catalog.Catalog, g *triggerdef.Trigger) bool {
	if g.Builtin != "" || g.Function(c) == nil {
		return false
	}
	d, err := catalog.DefinitionOf[routinedef.Definition](g.Function(c))
	return err == nil && d.CallerRows // a call reports the error
}

// ownerOf returns the user of the row of an occasion, which no write can change. It is NULL unless o
// has rows of a user table.
func (t *target) ownerOf(o *occasion) (owner datum.Value) {
	switch {
	case t.table.Kind != catalog.User:
	case o.old != nil:
		owner = o.old[0]
	case o.next != nil:
		owner = o.next[0]
	default:
		owner = o.user
	}
	return owner
}

// onBehalf returns c with the ID and the rows that the function and the condition of a have.
func (a *action) onBehalf(c *call.Call, o *occasion) *call.Call {
	if !a.callerRows {
		return c
	}
	b := c.Caller.Behalf
	if o.writer != nil {
		b = o.writer.Delegate()
	}
	if owner := a.ownerOf(o); !owner.IsNull() && (c.Caller.AllRows || b != identity.Behalf{} || owner.Str() != c.Caller.Name) {
		b = identity.Behalf{ID: b.ID, Owner: owner.Str()}
	}
	return c.OnBehalf(b)
}

// origin is the user for whom a statement has queued a deferred trigger, if the commit may have another.
type origin struct {
	caller identity.Caller  // only its Behalf is set unless there is an actor
	actor  *identity.Caller // see call.Call
}

// originOf returns the position of the origin of c in s.origins, counted from 1, or 0 if it has none.
func (s *State) originOf(c *call.Call) int {
	o := origin{caller: identity.Caller{Behalf: c.Caller.Behalf}}
	if c.Actor != nil {
		o = origin{c.Caller, c.Actor}
	}
	if o == (origin{}) {
		return 0
	}
	if s.originPlaces[o] == 0 {
		if s.originPlaces == nil {
			s.originPlaces = map[origin]int{}
		}
		s.origins = append(s.origins, o)
		s.originPlaces[o] = len(s.origins)
	}
	return s.originPlaces[o]
}

// resume returns the call with which a deferred trigger fires.
func (s *State) resume(c *call.Call, e *event) *call.Call {
	if e.origin == 0 {
		return c
	}
	o := &s.origins[e.origin-1]
	if o.actor == nil || c.Actor != nil && c.Caller.Name == o.caller.SignedIn().Name {
		return c.OnBehalf(o.caller.Behalf)
	}
	c = new(*c)
	c.Caller, c.Actor, c.Session, c.Renewed = o.caller, o.actor, nil, nil
	return c
}
