package lock

import (
	"encoding/base64"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Mode is the strength of a lock. Each mode includes the weaker ones.
type Mode uint8

// The row lock modes of PostgreSQL, and two modes for tables that require feature.Recovery.
const (
	KeyShare Mode = iota + 1
	Share
	NoKeyUpdate
	Update

	Reference // of a write to a referencing table; it conflicts only with Update
	Bulk      // of a large transaction that needs the whole table; it admits only Reference
)

func (m Mode) String() string {
	return [...]string{"", "key share", "share", "no key update", "update", "reference", "bulk"}[min(m, Bulk)]
}

func (m Mode) strength() int {
	return [...]int{Reference: 1, KeyShare: 2, Share: 3, NoKeyUpdate: 4, Bulk: 5, Update: 6}[min(m, Bulk)]
}

func (m Mode) includes(other Mode) bool { return m.strength() >= other.strength() }

func (m Mode) conflicts(other Mode) bool { return m.strength()+other.strength() > Update.strength() }

// Claim is a lock that an owner needs.
type Claim struct {
	mutation.Address
	Mode Mode
}

// The partitions of addresses that are not rows.
const (
	tablePartition = log.FirstBatches + iota
	valuePartition
	advisoryPartition
	keysPartition
	overflowPartition
)

// OnTable returns a claim on a table. Writers hold it in the mode KeyShare, or Share if they are large.
func OnTable(t log.TableID, m Mode) Claim {
	return Claim{mutation.Address{Partition: log.Partition{Table: t, ID: tablePartition}}, m}
}

// RemovingKeys returns the claim of a write that removes values of t which foreign keys can reference.
func RemovingKeys(t log.TableID) Claim {
	return Claim{mutation.Address{Partition: log.Partition{Table: t, ID: keysPartition}}, KeyShare}
}

// KeepingKeys returns a claim that conflicts only with RemovingKeys and LockingKeys. It replaces the locks
// on any number of referenced rows. Its owner must lock the whole table before it removes values itself.
func KeepingKeys(t log.TableID) Claim { return Claim{RemovingKeys(t).Address, Share} }

// LockingKeys returns the claim that o needs before it locks rows of t in the mode Update. It conflicts
// with KeepingKeys, but does not include RemovingKeys. It requires feature.Recovery.
func (o *Owner) LockingKeys(t log.TableID) Claim {
	keeping := KeepingKeys(t)
	if o.Holds(keeping) { // it would not request a weaker mode
		return Claim{keeping.Address, Update}
	}
	return Claim{keeping.Address, Reference}
}

// excludes reports whether c conflicts with a lock of the same address.
func (c Claim) excludes(other Mode) bool {
	if c.Partition.ID == keysPartition {
		return c.Mode == Update || other == Update || (c.Mode == Share) != (other == Share)
	}
	return c.Mode.conflicts(other)
}

// OnValue returns a claim on a value that is unique in a table.
func OnValue(t log.TableID, value string, m Mode) Claim {
	return Claim{mutation.Address{Partition: log.Partition{Table: t, ID: valuePartition}, Key: value}, m}
}

// OnKey returns a claim on an advisory lock, which belongs to no table.
func OnKey(key string, m Mode) Claim {
	return Claim{mutation.Address{Partition: log.Partition{ID: advisoryPartition}, Key: key}, m}
}

// Object returns what c locks: "table", "value", "advisory" or "row".
func (c Claim) Object() string {
	switch c.Partition.ID {
	case tablePartition, keysPartition, overflowPartition:
		return "table"
	case valuePartition:
		return "value"
	case advisoryPartition:
		return "advisory"
	default:
		return "row"
	}
}

const claimFormat = "%d %d %d %q"

// MarshalText implements encoding.TextMarshaler. A key is not valid UTF-8.
func (c Claim) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, claimFormat, c.Partition.Table, c.Partition.ID, c.Mode, base64.StdEncoding.EncodeToString([]byte(c.Key))), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *Claim) UnmarshalText(text []byte) error {
	if _, err := fmt.Sscanf(string(text), claimFormat, &c.Partition.Table, &c.Partition.ID, &c.Mode, &c.Key); err != nil {
		return err
	}
	key, err := base64.StdEncoding.DecodeString(c.Key)
	c.Key = string(key)
	return err
}
