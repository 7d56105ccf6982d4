package pgcatalog

import (
	"fmt"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/lock"
)

// tableModes has the mode of PostgreSQL that corresponds to each mode of a table lock.
var tableModes = map[lock.Mode]string{
	lock.Reference: "RowShareLock", lock.KeyShare: "RowExclusiveLock", lock.NoKeyUpdate: "ShareUpdateExclusiveLock",
	lock.Share: "ShareLock", lock.Bulk: "ExclusiveLock", lock.Update: "AccessExclusiveLock",
}

// LockMode returns PostgreSQL's name for the mode of a claim.
func LockMode(c lock.Claim) string {
	if c.Object() == "table" {
		return tableModes[c.Mode]
	}
	return either(c.Mode == lock.KeyShare || c.Mode == lock.Share, "ShareLock", "ExclusiveLock")
}

func pgLocks(s *snapshot, r *rows) {
	all, err := s.Locks()
	r.checked(nil, err)
	for _, l := range all {
		if l.Claim.Object() == "advisory" {
			var class, object, arguments uint32
			_, err := fmt.Sscan(l.Claim.Key, &class, &object, &arguments)
			r.add("locktype", "advisory", "classid", r.checked(class, err), "objid", object, "objsubid", arguments)
		} else if c := s.lockedClass(l.Claim); c != nil {
			r.add("locktype", either(l.Claim.Object() == "table", "relation", "tuple"), "relation", c.oid)
		} else {
			continue
		}
		r.set("database", DatabaseOID, "pid", when[any](l.Client.Process != 0, l.Client.Process), "mode", LockMode(l.Claim),
			"granted", l.Waiting.IsZero(), "fastpath", false, "waitstart", when[any](!l.Waiting.IsZero(), l.Waiting.UnixMicro()))
	}
}

// lockedClass returns the table of a claim, or nil unless the caller may read all its rows. Whether a
// statement locks a table or waits there can depend on hidden rows.
func (s *snapshot) lockedClass(claim lock.Claim) *class {
	t := s.Catalog.TableByID(claim.Partition.Table)
	if t == nil {
		return nil
	}
	may := authorize.For(s.Catalog, s.Caller)
	return when(may.Require(identity.Select, t) == nil && may.ShowsAllRows(t), s.classIn(t.Namespace, t.Name))
}
