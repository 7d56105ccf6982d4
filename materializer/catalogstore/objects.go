package catalogstore

import (
	"cmp"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// applyObject applies a change of system.stored_objects.
func applyObject(b catalog.Builder, id uint32, raw []byte) error {
	if raw == nil {
		b.RemoveObject(id)
		return nil
	}
	o, err := decodeObject(b.Catalog(), raw)
	if err != nil || o.ID != id {
		return problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	if err := checkObject(b.Catalog(), o); err != nil {
		return err
	}
	b.PutObject(o)
	return nil
}

func decodeObject(c *catalog.Catalog, raw []byte) (*catalog.Object, error) {
	o, _, err := decodeJSON[catalog.Object](c.TableByID(catalog.SystemObjects), raw)
	return o, err
}

// checkObject verifies that o follows the stored revision, and that its parent and its roles exist.
func checkObject(c *catalog.Catalog, o *catalog.Object) error {
	old := cmp.Or(c.Objects().ByID(o.ID), new(catalog.Object))
	orphaned := o.Namespace != "" && !hasObject(c, o.Parent()) || o.Kind == catalog.EnumObject && c.Enum(o.Namespace, o.Name) == nil
	if o.Revision != old.Revision+1 || c.Objects().HasNamesake(o) || orphaned {
		return validate.ConcurrentChange("%s was changed at the same time", o)
	}
	for _, role := range o.Roles() {
		if err := c.CheckRole(role); err != nil {
			return err
		}
	}
	return nil
}

// ParentChangedBy returns the table of c whose attached object m creates, alters or drops, or nil.
func ParentChangedBy(c *catalog.Catalog, m *mutation.Mutation) *catalog.Table {
	if m.Partition.Table != catalog.SystemObjects || !ChangesDefinition(m) {
		return nil
	}
	var o *catalog.Object
	if m.Row != nil {
		o, _ = decodeObject(c, m.Row) // apply reports the error
	} else if key, err := row.DecodeKey(c.TableByID(catalog.SystemObjects).Schema(), m.Key); err == nil {
		o = c.Objects().ByID(uint32(key[0].Int()))
	}
	if o == nil {
		return nil
	}
	return c.TableByID(o.Table)
}
