package datum

// Physical is the way in which the values of a kind are stored, such as the 64-bit integer of a
// TIMESTAMP. It says which accessor of Value returns them. What only stores, moves or compares
// values looks at this and not at the Kind, so that a new kind is new to it only if nothing is
// stored like it yet.
type Physical uint8

// The ways to store a value, each with the accessor that returns it.
const (
	_               Physical = iota // of numbers that are no kind
	PhysicalNull                    // no value: NULL alone
	PhysicalBool                    // Value.Bool
	PhysicalInt16                   // Value.Int
	PhysicalInt32                   // Value.Int
	PhysicalInt64                   // Value.Int
	PhysicalFloat32                 // Value.Float
	PhysicalFloat64                 // Value.Float
	PhysicalDecimal                 // Value.DecimalParts
	PhysicalUUID                    // Value.UUIDBytes
	PhysicalBytes                   // Value.Str
	PhysicalList                    // Value.List

	physicalInt128 // of intermediate results
)

// physicals has the physical type of each kind: one byte a kind, because it is looked up for each
// value.
var physicals = func() (all [len(entries)]Physical) {
	for k, t := range columnTypes {
		all[k] = t.physical
	}
	return all
}()

// Physical returns how values of the kind are stored.
func (k Kind) Physical() Physical { return physicals[k] }

// IsInt reports whether Value.Int returns the values.
func (p Physical) IsInt() bool { return p-PhysicalInt16 <= PhysicalInt64-PhysicalInt16 }
