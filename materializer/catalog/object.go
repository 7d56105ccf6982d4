package catalog

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
)

// ObjectKind is the kind of an Object. The values are stored, and appear in messages.
type ObjectKind string

// The kinds of objects.
const (
	RoutineObject   ObjectKind = "function" // or procedure
	TriggerObject   ObjectKind = "trigger"
	DomainObject    ObjectKind = "domain"
	CompositeObject ObjectKind = "type"
	EnumObject      ObjectKind = "enum" // has the owner and the EnumHistory of the enum with its name
	ExtensionObject ObjectKind = "extension"
	ScheduleObject  ObjectKind = "schedule"
	SettingsObject  ObjectKind = "settings" // of the role with its name
	SchemaObject    ObjectKind = "schema"   // has the comment and the SchemaDefinition of its namespace, and no name
)

// The IDs of objects are multiples of ObjectIDStep from FirstObjectID to before twice that.
const (
	FirstObjectID = 1 << 30
	ObjectIDStep  = 4
)

// Object is a definition that only the query engine interprets; apply never depends on it. It is
// immutable, is stored as JSON in SystemObjects, and requires feature.Routines.
type Object struct {
	// ID is also the OID. The numbers up to the next possible ID belong to the object's parts.
	ID        uint32     `json:"id"`
	Kind      ObjectKind `json:"kind"`
	Namespace string     `json:"namespace,omitempty"` // empty if the kind has none
	Name      string     `json:"name"`
	Detail    string     `json:"detail,omitempty"` // distinguishes overloads

	// An object can be attached to a table or a view of its namespace. It then has no Owner.
	Table log.TableID `json:"table,omitempty"`
	View  string      `json:"view,omitempty"`

	Owner    string   `json:"owner,omitempty"`
	Grantees []string `json:"grantees,omitempty"` // the other roles that may execute it, sorted
	Comment  string   `json:"comment,omitempty"`
	Uses     []Use    `json:"uses,omitempty"` // they keep their positions
	Revision uint64   `json:"revision"`       // 0 until it is stored

	ActsAsOwner bool `json:"acts_as_owner,omitempty"` // it runs with the privileges of Owner
	NamesUses   bool `json:"names_uses,omitempty"`    // Definition has the names of Uses, so they cannot be renamed

	Definition json.RawMessage `json:"definition"`

	decoded *decodedDefinition
}

// Use is what an Object depends on: another object, a table, a column, a view or an enum.
type Use struct {
	Object uint32      `json:"object,omitempty"`
	Table  log.TableID `json:"table,omitempty"`
	Column uint32      `json:"column,omitempty"` // see row.Column.Number
	View   string      `json:"view,omitempty"`   // qualified
	Enum   string      `json:"enum,omitempty"`   // qualified

	// Outdated is set by a connector that feeds Table. It is not part of the dependency's identity, and
	// needs feature.Conversions.
	Outdated Outdated `json:"outdated,omitempty"`
}

// EnumUse returns the dependency on an enum.
func EnumUse(e *datum.Enum) Use { return Use{Enum: e.Namespace + "." + e.Name} }

// Includes reports whether part is u or one of its columns. It ignores Outdated.
func (u Use) Includes(part Use) bool {
	u.Outdated, part.Outdated = "", ""
	return u == part || part.Column != 0 && u == Use{Table: part.Table}
}

// QualifiedName returns "namespace.name", or only the name if that needs no namespace.
func (o *Object) QualifiedName() string {
	if o.Namespace == "" || o.IsAttached() || o.Kind == ExtensionObject {
		return o.Name
	}
	return o.Namespace + "." + o.Name
}

// String describes o in a message.
func (o *Object) String() string { return string(o.Kind) + " " + o.QualifiedName() }

// AddUse adds a dependency to an object that is being built, and returns its position.
func (o *Object) AddUse(u Use) int {
	same := func(known Use) bool { return known.Includes(u) && u.Includes(known) }
	if !slices.ContainsFunc(o.Uses, same) {
		o.Uses = append(slices.Clip(o.Uses), u)
	}
	return slices.IndexFunc(o.Uses, same)
}

// IsAttached reports whether o belongs to a table or a view.
func (o *Object) IsAttached() bool { return o.Table != 0 || o.View != "" }

// Parent returns the table or view to which o is attached, or else its schema.
func (o *Object) Parent() rights.Object {
	return rights.Object{Schema: o.Namespace, Table: o.Table, View: o.View}
}

// Roles returns the roles that must exist as long as o does.
func (o *Object) Roles() []string {
	if o.Owner == "" {
		return o.Grantees
	}
	return append([]string{o.Owner}, o.Grantees...)
}

type decodedDefinition struct {
	of    *Object // a copy may have another definition
	value atomic.Pointer[any]
}

// DefinitionOf decodes the definition of o. The result is shared, and must not be modified.
func DefinitionOf[T any](o *Object) (*T, error) {
	cache := o.decoded
	if cache == nil || cache.of != o {
		cache = new(decodedDefinition)
	}
	if held := cache.value.Load(); held != nil {
		if definition, ok := (*held).(*T); ok {
			return definition, nil
		}
	}
	definition := new(T)
	if err := json.Unmarshal(o.Definition, definition); err != nil {
		return nil, fmt.Errorf("decode the definition of %s: %w", o, err)
	}
	cache.value.Store(new(any(definition)))
	return definition, nil
}
