package catalog

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// CheckColumnLimits rejects the mutations of a REVOKE or DROP ROLE if they would expose more
// columns. This happens to a role that loses the column privileges that restrict SUBSCRIBE, CONSUME
// or PRODUCE, but keeps one of these three.
func (c *Catalog) CheckColumnLimits(withdrawal []mutation.Mutation) error {
	tables := c.rights.MarkedTables()
	if len(tables) == 0 {
		return nil
	}
	after := c.clone()
	for i := range withdrawal {
		// A grant that is only reduced is treated as removed. A reduction never ends a restriction,
		// and a statement that does end one leaves no table privileges in the grants that it
		// changes.
		if m := &withdrawal[i]; isRights(m.Partition.Table) {
			if err := after.applyRights(m.Partition.Table, m.Key, nil); err != nil {
				return err
			}
		}
	}
	for _, on := range tables {
		if who, opened := openedColumns(c.rights, after.rights, on); opened != 0 {
			return problem.New(problem.DependentObjects, "%s would get all columns of %s through %s", who, c.nameOf(on), opened).
				WithHint("column privileges limit %s only while they last: revoke it first, or grant the table or some of its columns to its holder", opened)
		}
	}
	return nil
}

// openedColumns finds a role whose privileges on a table are restricted to columns before a
// revocation, but not after it.
func openedColumns(before, after *rights.Rights, on rights.Object) (who string, opened identity.Access) {
	names := []string{rights.Anonymous, rights.Authenticated}
	for _, r := range before.Roles() {
		if !r.CanLogin || after.Exists(r.Name) { // a token may still name a dropped group
			names = append(names, r.Name)
		}
	}
	var freed identity.Access // in any group
	holders := make(map[identity.Access]string)
	for _, name := range names {
		caller := &identity.Caller{Name: name}
		was, _ := before.Streaming(caller, on)
		is, beyond := after.Streaming(caller, on)
		if was&beyond != 0 {
			return name, was & beyond
		}
		if r := before.Role(name); r != nil && !r.CanLogin {
			freed, holders[beyond] = freed|was&^is, name
		}
	}
	for beyond, name := range holders { // a token may name any two groups
		if freed&beyond != 0 {
			return "a token with several roles, one of them " + name + ",", freed & beyond
		}
	}
	return "", 0
}
