package catalog

import (
	"strconv"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// lockEpochProperty, followed by a Raft group, names the row of system.cluster with the group's lock
// epoch; see lock/DESIGN.md.
const lockEpochProperty = "locks/"

// LockEpoch returns the Upsert that stores an epoch, or the Check that expects it.
func LockEpoch(c *Catalog, op mutation.Op, group log.GroupID, epoch string) (mutation.Mutation, error) {
	t, name, value := c.TableByID(SystemCluster), expr.TextOf(lockEpochProperty+strconv.Itoa(int(group))), expr.TextOf(epoch)
	if op == mutation.Upsert {
		return t.RowMutation(op, []expr.Value{name, value})
	}
	m, err := t.KeyMutation(op, []expr.Value{name})
	m.Where, m.Miss = expr.Binary{Op: "=", L: expr.Column{Name: "value"}, R: expr.Literal{Value: value}}, mutation.Refuse
	return m, err
}
