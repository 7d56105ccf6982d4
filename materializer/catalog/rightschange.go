package catalog

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// rightsTables are the system tables from which Catalog.Rights is built.
var rightsTables = []log.TableID{SystemRoles, SystemRoleMembers, SystemGrants, SystemPolicies, SystemTokens, SystemACLs}

func isRights(t log.TableID) bool { return slices.Contains(rightsTables, t) }

// changeRights is like applyRights for a new change. It rejects dangling references, so that a
// grant or token cannot take effect for a table or user that is created later.
func (c *Catalog) changeRights(table log.TableID, key, raw []byte) error {
	if err := c.applyRights(table, key, raw); err != nil {
		return err
	}
	id, err := row.DecodeKey(c.TableByID(table).Schema(), key)
	if err != nil {
		return err
	}
	if raw == nil {
		if table == SystemRoles {
			return c.checkRoleUnused(id[0].Str())
		}
		return nil
	}
	return c.checkRights(table, id)
}

// checkRights verifies that the objects that the row with the given key refers to exist.
func (c *Catalog) checkRights(table log.TableID, id []expr.Value) error {
	switch table {
	case SystemRoles:
		if rights.IsPredefined(id[0].Str()) {
			return problem.New(problem.Forbidden, "role %q is predefined and cannot be changed", id[0].Str())
		}
		return checkRoleName(id[0].Str())
	case SystemRoleMembers:
		return c.checkMember(id[0].Str(), id[1].Str())
	case SystemGrants:
		on := rights.ObjectOf(id[1].Str(), log.TableID(id[2].Int()), id[3].Str())
		if !c.hasObject(on) {
			return concurrentChange("%s was dropped at the same time", c.nameOf(on))
		}
		return c.CheckRole(id[0].Str())
	case SystemPolicies:
		if t := c.TableByID(log.TableID(id[0].Int())); t == nil || t.ID < FirstUserTable {
			return concurrentChange("the table of policy %q was dropped at the same time", id[1].Str())
		}
		return nil
	case SystemACLs:
		return c.CheckRole(id[3].Str())
	default:
		return c.CheckRole(c.rights.Token(id[0].Str()).Owner)
	}
}

// hasObject reports whether o exists and privileges can be granted on it.
func (c *Catalog) hasObject(o rights.Object) bool {
	switch {
	case o.Schema == SystemNamespace:
		return false
	case o.IsFuture():
		return c.rights.Exists(o.Part()) && (o.Schema == "" || c.HasNamespace(o.Schema))
	case o.Table != 0:
		t := c.TableByID(o.Table)
		return t != nil && t.Namespace == o.Schema && o.View == "" &&
			(o.Column == 0 || o.Column == rights.ColumnMarker || t.Schema().ColumnByID(o.Column) >= 0)
	case o.View != "":
		return c.StoredView(o.Schema, o.View) != nil || c.Sequence(o.Schema, o.View) != nil
	}
	return c.HasNamespace(o.Schema)
}

// checkRoleUnused rejects dropping a role that is still referenced.
func (c *Catalog) checkRoleUnused(role string) error {
	r := c.rights
	if len(r.Grants(role))+len(r.Groups(role))+len(r.Members(role))+len(r.TokensOf(role))+len(r.PoliciesTo(role))+len(r.ACLsOf(role))+
		len(r.DefaultsNaming(role)) > 0 {
		return concurrentChange("role %q was given something at the same time", role)
	}
	return nil
}

// checkNoGrants rejects dropping an object that still has grants or policies.
func (c *Catalog) checkNoGrants(o rights.Object) error {
	if len(c.rights.GrantsOn(o))+len(c.rights.Policies(o.Table))+len(c.rights.DefaultsIn(o)) > 0 {
		return concurrentChange("the rights on %s were changed at the same time", c.nameOf(o))
	}
	return nil
}

// applyRights applies a row of one of the rightsTables, or removes the entry for key if raw is nil.
func (c *Catalog) applyRights(table log.TableID, key, raw []byte) error {
	t := c.TableByID(table)
	id, err := row.DecodeKey(t.Schema(), key)
	if err != nil {
		return err
	}
	var values []expr.Value
	if raw != nil {
		decoded, err := t.DecodeRow(slices.Clone(raw)) // the strings of a row share its memory
		if err != nil {
			return err
		}
		for i := range t.Schema().Columns {
			values = append(values, decoded.Column(i))
		}
	}
	c.rights, err = c.rights.Change(func(n *rights.Rights) error {
		switch table {
		case SystemRoles:
			return n.PutRole(id[0].Str(), values)
		case SystemRoleMembers:
			n.PutMember(id[0].Str(), id[1].Str(), raw != nil)
			return nil
		case SystemGrants:
			return n.PutGrant(id[0].Str(), rights.ObjectOf(id[1].Str(), log.TableID(id[2].Int()), id[3].Str()), values)
		case SystemPolicies:
			return n.PutPolicy(log.TableID(id[0].Int()), id[1].Str(), values)
		case SystemACLs:
			n.PutACL(id, values)
			return nil
		default:
			return n.PutToken(id[0].Str(), values)
		}
	})
	return err
}

// applyCredential records storages, lockouts, whether root has a password, and when signed tokens were
// revoked. The catalog holds no other information about the secrets in system.credentials.
func (c *Catalog) applyCredential(key, raw []byte) error {
	t := c.TableByID(SystemCredentials)
	id, err := row.DecodeKey(t.Schema(), key)
	if err != nil {
		return err
	}
	var change func(*rights.Rights)
	switch kind, name := credential.Kind(id[0].Str()), id[1].Str(); {
	case kind == storageKind:
		return c.applyStorage(name, raw)
	case kind == credential.Password && name == rights.Root:
		change = func(n *rights.Rights) { n.PutRootPassword(raw != nil) }
	case kind == credential.Lockout:
		at, err := credentialTime(t, raw)
		if err != nil {
			return err
		}
		change = func(n *rights.Rights) { n.PutLockout(strings.Clone(name), at) }
	case kind == credential.Key && name == credential.SignedSince && raw != nil:
		since, err := credentialTime(t, raw)
		if err != nil {
			return err
		}
		change = func(n *rights.Rights) { n.PutSignedSince(since) }
	default:
		return nil
	}
	c.rights, err = c.rights.Change(func(n *rights.Rights) error {
		change(n)
		return nil
	})
	return err
}

// credentialTime decodes a row of system.credentials that holds a time. It returns 0 if raw is nil.
func credentialTime(t *Table, raw []byte) (int64, error) {
	if raw == nil {
		return 0, nil
	}
	decoded, err := t.DecodeRow(raw)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(decoded.Column(2).Str(), 10, 64)
}
