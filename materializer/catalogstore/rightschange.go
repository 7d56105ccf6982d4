package catalogstore

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// changeRights applies a new change of the rights. It rejects dangling references, so that a
// grant or token cannot take effect for a table or user that is created later.
func changeRights(b catalog.Builder, table log.TableID, key []datum.Value, raw []byte) error {
	c := b.Catalog()
	next, err := changedRights(c, table, key, raw)
	if err != nil {
		return err
	}
	b.SetRights(next)
	if raw == nil {
		if table == catalog.SystemRoles {
			return checkRoleUnused(c, key[0].Str())
		}
		return nil
	}
	return checkRights(c, table, key)
}

// checkRights verifies that the objects that the row with the given key refers to exist.
func checkRights(c *catalog.Catalog, table log.TableID, id []datum.Value) error {
	switch table {
	case catalog.SystemRoles:
		if rights.IsPredefined(id[0].Str()) {
			return problem.New(problem.Forbidden, "role %q is predefined and cannot be changed", id[0].Str())
		}
		return validate.RoleName(id[0].Str())
	case catalog.SystemRoleMembers:
		return validate.Membership(c, id[0].Str(), id[1].Str())
	case catalog.SystemGrants:
		on := rights.ObjectOf(id[1].Str(), log.TableID(id[2].Int()), id[3].Str())
		if !hasObject(c, on) {
			return validate.ConcurrentChange("%s was dropped at the same time", c.NameOf(on))
		}
		return c.CheckRole(id[0].Str())
	case catalog.SystemPolicies:
		if t := c.TableByID(log.TableID(id[0].Int())); t == nil || t.ID < catalog.FirstUserTable {
			return validate.ConcurrentChange("the table of policy %q was dropped at the same time", id[1].Str())
		}
		return nil
	case catalog.SystemACLs:
		return c.CheckRole(id[3].Str())
	default:
		return c.CheckRole(c.Rights().Token(id[0].Str()).Owner)
	}
}

// hasObject reports whether o exists and privileges can be granted on it.
func hasObject(c *catalog.Catalog, o rights.Object) bool {
	switch {
	case o.Schema == catalog.SystemNamespace:
		return false
	case o.IsUsage():
		return o == rights.UsageOf(o.Schema) && c.HasNamespace(o.Schema)
	case o.IsFuture():
		return c.Rights().Exists(o.Part()) && (o.Schema == "" || c.HasNamespace(o.Schema))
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
func checkRoleUnused(c *catalog.Catalog, role string) error {
	r := c.Rights()
	if len(r.Grants(role))+len(r.Groups(role))+len(r.Members(role))+len(r.TokensOf(role))+len(r.PoliciesTo(role))+len(r.ACLsOf(role))+
		len(r.DefaultsNaming(role))+len(r.UsageBy(role))+len(c.Objects().Naming(role)) > 0 {
		return validate.ConcurrentChange("role %q was given something at the same time", role)
	}
	return nil
}

// checkNoGrants rejects dropping an object that still has grants or policies.
func checkNoGrants(c *catalog.Catalog, o rights.Object) error {
	r := c.Rights()
	if len(r.GrantsOn(o))+len(r.Policies(o.Table))+len(r.DefaultsIn(o))+len(r.UsageOn(o)) > 0 {
		return validate.ConcurrentChange("the rights on %s were changed at the same time", c.NameOf(o))
	}
	return nil
}

// changedRights returns the rights of c with a row of one of catalog.RightsTables, or without the
// entry for key if raw is nil.
func changedRights(c *catalog.Catalog, table log.TableID, key []datum.Value, raw []byte) (*rights.Rights, error) {
	t := c.TableByID(table)
	var values []datum.Value
	if raw != nil {
		decoded, err := t.DecodeRow(slices.Clone(raw)) // the strings of a row share its memory
		if err != nil {
			return nil, err
		}
		for i := range t.Schema().Columns {
			values = append(values, decoded.Column(i))
		}
	}
	return c.Rights().Change(func(n *rights.Rights) error {
		switch table {
		case catalog.SystemRoles:
			return n.PutRole(key[0].Str(), values)
		case catalog.SystemRoleMembers:
			n.PutMember(key[0].Str(), key[1].Str(), raw != nil)
			return nil
		case catalog.SystemGrants:
			return n.PutGrant(key[0].Str(), rights.ObjectOf(key[1].Str(), log.TableID(key[2].Int()), key[3].Str()), values)
		case catalog.SystemPolicies:
			return n.PutPolicy(log.TableID(key[0].Int()), key[1].Str(), values)
		case catalog.SystemACLs:
			n.PutACL(key, values)
			return nil
		default:
			return n.PutToken(key[0].Str(), values)
		}
	})
}

// applyCredential records storages, lockouts, whether root has a password, and when signed tokens were
// revoked. The catalog holds no other information about the secrets in system.credentials.
func applyCredential(b catalog.Builder, key []datum.Value, raw []byte) error {
	c := b.Catalog()
	t := c.TableByID(catalog.SystemCredentials)
	var change func(*rights.Rights)
	switch kind, name := credential.Kind(key[0].Str()), key[1].Str(); {
	case kind == catalog.StorageKind:
		return applyStorage(b, name, raw)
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
	next, err := c.Rights().Change(func(n *rights.Rights) error {
		change(n)
		return nil
	})
	b.SetRights(next)
	return err
}

// credentialTime decodes a row of system.credentials that holds a time. It returns 0 if raw is nil.
func credentialTime(t *catalog.Table, raw []byte) (int64, error) {
	if raw == nil {
		return 0, nil
	}
	decoded, err := t.DecodeRow(raw)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(decoded.Column(2).Str(), 10, 64)
}

// UndoRights returns c as it was before a change to a role, a membership, a grant or a policy.
func UndoRights(c *catalog.Catalog, change row.Change) (*catalog.Catalog, error) {
	key, err := row.DecodeKey(c.TableByID(change.Partition.Table).Schema(), change.Key)
	if err != nil {
		return nil, err
	}
	r, err := changedRights(c, change.Partition.Table, key, change.Old)
	return c.WithRights(r), err
}

// applyStorage stores the definition in a row of system.credentials, or removes it if raw is nil.
func applyStorage(b catalog.Builder, id string, raw []byte) error {
	c := b.Catalog()
	old := c.StorageByID(id)
	b.SetStorages(slices.DeleteFunc(slices.Clone(c.Storages()), func(s *catalog.Storage) bool { return s == old }))
	if raw == nil {
		return nil
	}
	r, err := c.TableByID(catalog.SystemCredentials).DecodeRow(raw)
	if err != nil {
		return err
	}
	s := new(catalog.Storage)
	if err := json.Unmarshal([]byte(r.Column(2).Str()), s); err != nil {
		return problem.New(problem.InvalidDefinition, "the definition of a storage does not decode")
	}
	if other, _ := c.Storage(s.Name); other != nil && s.Dropped == 0 || old != nil && s.Revision != old.Revision+1 {
		return validate.ConcurrentChange("the storage was changed at the same time")
	}
	b.SetStorages(append(c.Storages(), s))
	if old != nil && s.Dropped != 0 {
		return checkStorageUnused(c, s.Name)
	}
	return validate.Name("storage", s.Name)
}

func checkStorageUnused(c *catalog.Catalog, name string) error {
	for _, t := range c.AllTables() {
		if t.Options.Storage == name {
			return problem.New(problem.DependentObjects, "%s uses storage %q", t.QualifiedName(), name).
				WithHint("drop it, or move it with ALTER TABLE ... SET (storage = 'local')")
		}
	}
	return nil
}

// checkStorageOf verifies that the storage of t exists.
func checkStorageOf(c *catalog.Catalog, t *catalog.Table) (err error) {
	if t.Options.Storage != "" {
		_, err = c.Storage(t.Options.Storage)
	}
	return err
}
