package catalog

import (
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// removals collects mutations that remove rows from the system tables for roles and privileges. It
// retains the first error.
type removals struct {
	catalog *Catalog
	all     []mutation.Mutation
	err     error
}

// remove adds the removal of the row with the given key.
func (d *removals) remove(table log.TableID, key ...expr.Value) {
	if d.err != nil {
		return
	}
	var m mutation.Mutation
	m, d.err = d.catalog.TableByID(table).KeyMutation(mutation.Remove, key)
	d.all = append(d.all, m)
}

// skip makes the last removal succeed even if the row no longer exists.
func (d *removals) skip() {
	if d.err == nil {
		d.all[len(d.all)-1].Miss = mutation.Skip
	}
}

func (d *removals) member(role, member string) {
	d.remove(SystemRoleMembers, expr.TextOf(role), expr.TextOf(member))
	d.skip() // both roles may be dropped by one statement
}

func (d *removals) grants(all []*rights.Grant) {
	for _, g := range all {
		d.remove(SystemGrants, expr.TextOf(g.Role), expr.TextOf(g.Schema), expr.IntOf(expr.BigInt, int64(g.Table)), expr.TextOf(g.On().Part()))
	}
}

// credential removes a hash, if there is one.
func (d *removals) credential(kind credential.Kind, name string) {
	d.remove(SystemCredentials, expr.TextOf(string(kind)), expr.TextOf(name))
	d.skip()
}

// password removes the hash and the verifiers of a user's password.
func (d *removals) password(user string) {
	d.credential(credential.Password, user)
	d.credential(credential.SCRAM, user)
}

func (d *removals) token(id string) {
	d.remove(SystemTokens, expr.TextOf(id))
	d.credential(credential.Token, id)
}

// rightsOn removes the grants on an object, the policies of a table, and the default privileges in
// a schema.
func (d *removals) rightsOn(o rights.Object) {
	d.grants(d.catalog.rights.GrantsOn(o))
	d.grants(d.catalog.rights.DefaultsIn(o))
	d.policies(o.Table)
}

func (d *removals) policies(table log.TableID) {
	for _, p := range d.catalog.rights.Policies(table) {
		d.remove(SystemPolicies, expr.IntOf(expr.BigInt, int64(table)), expr.TextOf(p.Name))
	}
}
