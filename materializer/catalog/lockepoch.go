package catalog

import (
	"fmt"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// lockProperty, followed by a Raft group, begins the names of the rows of system.cluster with which that
// group checks locks; see lock/DESIGN.md.
const lockProperty = "locks/"

func partitionOfLockProperty(name string) (_ log.PartitionID, ok bool) {
	rest, ok := strings.CutPrefix(name, lockProperty)
	group, _, _ := strings.Cut(rest, "/")
	n, _ := strconv.Atoi(group)
	return log.PartitionID(max(n-1, 0)), ok
}

// LockEpoch returns the Upsert that stores an epoch, or the Check that expects it.
func LockEpoch(c *Catalog, op mutation.Op, group log.GroupID, epoch string) (mutation.Mutation, error) {
	return lockMutation(c, op, lockProperty+strconv.Itoa(int(group)), epoch)
}

// Witness is a row in the group In that exists only while the locks of an epoch of the group Home are valid.
type Witness struct {
	Home, In log.GroupID
	ID       string
}

const (
	witnessName      = lockProperty + "%d/from/%d/%s"
	registrationName = lockProperty + "%d/to/%d/%s"
)

// Mutation returns the Upsert, Check or Remove of w.
func (w Witness) Mutation(c *Catalog, op mutation.Op) (mutation.Mutation, error) {
	return lockMutation(c, op, fmt.Sprintf(witnessName, w.In, w.Home, w.ID), "")
}

// Registration returns the Upsert or Remove of the row that lists w in its home group.
func (w Witness) Registration(c *Catalog, op mutation.Op) (mutation.Mutation, error) {
	return lockMutation(c, op, fmt.Sprintf(registrationName, w.Home, w.In, w.ID), "")
}

// RegisteredWitness returns the witness that the row of system.cluster with a name registers, if any.
func RegisteredWitness(name string) (w Witness, ok bool) {
	_, err := fmt.Sscanf(name, registrationName, &w.Home, &w.In, &w.ID)
	return w, err == nil
}

func lockMutation(c *Catalog, op mutation.Op, property, text string) (m mutation.Mutation, err error) {
	t, name, value := c.TableByID(SystemCluster), datum.TextOf(property), datum.TextOf(text)
	if op == mutation.Check || op == mutation.Remove {
		m, err = t.KeyMutation(op, []datum.Value{name})
	} else {
		m, err = t.RowMutation(op, []datum.Value{name, value})
	}
	if op == mutation.Check {
		m.Where, m.Miss = expr.Binary{Op: "=", L: expr.Column{Name: "value"}, R: expr.Literal{Value: value}}, mutation.Refuse
	}
	if op == mutation.Insert || op == mutation.Remove {
		m.Miss = mutation.Skip
	}
	return m, err
}
