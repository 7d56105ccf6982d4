package routinedef

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// Type is the type of a parameter or a result. It has no modifier.
type Type struct {
	// Type is resolved for each catalog. Of a pseudo-type without values, only the OID is set.
	pgvalue.Type `json:"-"`

	Builtin string `json:"builtin,omitempty"` // the name in pg_type
	Use     int    `json:"use,omitempty"`     // of any other type: its position in the Uses of the routine
	List    bool   `json:"list,omitempty"`    // it is an array of that type
}

// IsPolymorphic reports whether the arguments of a call determine t.
func (t Type) IsPolymorphic() bool { return strings.HasPrefix(t.Builtin, "any") }

// PseudoTypes has the OIDs of the types that only routines can have.
var PseudoTypes = map[string]uint32{
	"record": 2249, "void": 2278, "trigger": 2279, "anyarray": 2277, "anyelement": 2283, "anynonarray": 2776, "anyenum": 3500,
	"anycompatible": 5077, "anycompatiblearray": 5078, "anycompatiblenonarray": 5079,
}
