package catalog

import (
	"cmp"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// Temporary tables get pseudorandom IDs in this range, so that sessions can create them without the
// lock that orders other IDs. If two open transactions pick the same one, the second fails to commit.
const (
	firstTemporaryID log.TableID = 1 << 28
	temporaryIDCount             = 1 << 29
)

func isTemporaryID(id log.TableID) bool { return id >= firstTemporaryID }

// UseTemporaryID makes CreateTable take the ID from the temporary range if t is a temporary table. It
// requires feature.Safeguards.
func (t *Table) UseTemporaryID() {
	if identity.IsTemporary(t.Namespace) {
		t.ID = firstTemporaryID
	}
}

// nextTemporaryID returns an unused ID in a Raft group, by default that of the catalog. A statement
// gets the same one each time it asks. The name of the schema is random.
func (c *Catalog) nextTemporaryID(t *Table, group log.GroupID, now int64) log.TableID {
	group = cmp.Or(group, c.GroupOf(log.Partition{Table: SystemTables}))
	for n := xxhash.Sum64(fmt.Appendln(nil, t.Namespace, t.Name, now)); ; n++ {
		id := firstTemporaryID + log.TableID(n%temporaryIDCount)
		if !c.wasAssigned(id) && c.GroupOf(log.Partition{Table: id}) == group {
			return id
		}
	}
}

// assign records that a table has or had an ID.
func (c *Catalog) assign(id log.TableID) {
	if isTemporaryID(id) {
		c.temporaryIDs.Set(id, struct{}{})
	} else {
		c.lastID = max(c.lastID, id)
	}
}

// wasAssigned reports whether an ID is no longer available for a new table.
func (c *Catalog) wasAssigned(id log.TableID) bool {
	_, temporary := c.temporaryIDs.Get(id)
	return temporary || id <= c.lastID
}
