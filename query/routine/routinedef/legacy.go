package routinedef

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
)

// LegacyHint tells what to do about a routine that Legacy returns.
const LegacyHint = "to confine it to the rows of its user, define it again with CREATE OR REPLACE; a statement that names _user still reaches other users"

// Legacy returns the routines that use a user table and would behave differently with CallerRows. A body
// uses whatever it has the name of, even in a string, so the list may have too many.
func Legacy(c *catalog.Catalog) (all []*Routine) {
	var routines []*Routine
	fired := map[uint32]bool{} // by a user table or a view
	for _, o := range c.Objects().All() {
		switch o.Kind { //nolint:exhaustive // other objects have no code
		case catalog.RoutineObject:
			if r, err := Decode(o); err == nil { // a call reports the error
				routines = append(routines, r)
			}
		case catalog.TriggerObject:
			if t := c.TableByID(o.Table); (t == nil || t.Kind == catalog.User) && len(o.Uses) > 0 {
				fired[o.Uses[0].Object] = true
			}
		}
	}
	differs := func(r *Routine) bool { return !r.CallerRows && (r.Definer || fired[r.ID]) }
	if !slices.ContainsFunc(routines, differs) {
		return nil
	}
	names := userTableNames(c, routines)
	for _, r := range routines {
		if differs(r) && hasName(r.Body, names) {
			all = append(all, r)
		}
	}
	return all
}

// userTableNames returns the names of the user tables, and of the views and routines that lead to them.
func userTableNames(c *catalog.Catalog, routines []*Routine) map[string]bool {
	names := map[string]bool{}
	for _, t := range c.Tables() {
		if t.Kind == catalog.User {
			names[strings.ToLower(t.Name)] = true
		}
	}
	follow := func(name, text string) {
		if name = strings.ToLower(name); !names[name] && hasName(text, names) {
			names[name] = true
		}
	}
	for known := 0; known < len(names); {
		known = len(names)
		for _, v := range c.StoredViews() {
			follow(v.Name, v.Query)
		}
		for _, r := range routines {
			follow(r.Name, r.Body)
		}
	}
	return names
}

var identifier = regexp.MustCompile(`"[^"\n]+"|[\pL\pN_]+`)

func hasName(text string, names map[string]bool) bool {
	return slices.ContainsFunc(identifier.FindAllString(strings.ToLower(text), -1), func(word string) bool {
		return names[strings.Trim(word, `"`)]
	})
}

// WarnOfLegacy logs a warning for each routine that Legacy returns.
func WarnOfLegacy(c *catalog.Catalog, logger *slog.Logger) {
	for _, r := range Legacy(c) {
		logger.Warn("a routine from an earlier release uses a user table, and may mix the rows of users",
			"routine", r.QualifiedName(), "hint", LegacyHint)
	}
}
