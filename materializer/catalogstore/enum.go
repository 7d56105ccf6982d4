package catalogstore

import (
	"cmp"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// applyEnum applies a change of system.types. It follows the changes of the tables in its batch.
func applyEnum(b catalog.Builder, key []datum.Value, raw []byte) error {
	c := b.Catalog()
	if raw == nil {
		return removeEnum(b, &datum.Enum{Namespace: key[0].Str(), Name: key[1].Str()})
	}
	e, err := decodeEnum(c, raw)
	if err != nil {
		return err
	}
	if old := c.Enum(e.Namespace, e.Name); old != nil && (len(old.Labels) == len(e.Labels) || !Extends(e, old)) {
		return validate.ConcurrentChange("type %s was changed at the same time", e)
	}
	b.PutEnum(e)
	for _, t := range c.Types().TablesWith(e) {
		err = cmp.Or(err, checkEnumsOf(c, t))
	}
	return cmp.Or(err, c.CheckNamespace(e.Namespace), validate.Name("type", e.Name))
}

func removeEnum(b catalog.Builder, e *datum.Enum) error {
	if len(b.Catalog().Types().TablesWith(e)) > 0 {
		return problem.New(problem.DependentObjects, "a table uses type %s", e).WithHint("drop its columns of this type first")
	}
	if b.Catalog().Types().EnumOwner(e) != nil {
		return validate.ConcurrentChange("type %s was changed at the same time", e)
	}
	b.RemoveEnum(e)
	return nil
}

func decodeEnum(c *catalog.Catalog, raw []byte) (*datum.Enum, error) {
	r, err := c.TableByID(catalog.SystemTypes).DecodeRow(raw)
	if err != nil {
		return nil, err
	}
	e := new(datum.Enum)
	if json.Unmarshal([]byte(r.Column(3).String()), e) != nil || e.Labels == nil || len(e.Labels) != len(e.Ranks) {
		return nil, problem.New(problem.InvalidDefinition, "the definition of a type does not decode")
	}
	return e, nil
}

// checkEnumsOf verifies that the enums of t exist, and that its copies lack no label.
func checkEnumsOf(c *catalog.Catalog, t *catalog.Table) error {
	for _, own := range t.EnumCopies() {
		if e := c.Enum(own.Namespace, own.Name); e == nil || !Extends(own, e) {
			return validate.ConcurrentChange("type %s was changed at the same time", own)
		}
	}
	return nil
}

// Extends reports whether e has all labels of old, with the same ranks.
func Extends(e, old *datum.Enum) bool {
	for i, rank := range old.Ranks {
		if at, ok := slices.BinarySearch(e.Ranks, rank); !ok || e.Labels[at] != old.Labels[i] {
			return false
		}
	}
	return true
}
