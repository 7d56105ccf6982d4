package parse

import "cmp"

// CreateStorage is CREATE STORAGE [IF NOT EXISTS] Name WITH (name = 'value', ...).
type CreateStorage struct {
	Name        string
	IfNotExists bool
	Options     []SecretOption
}

// AlterStorage is ALTER STORAGE Name SET (name = 'value', ...) or RESET (name, ...).
type AlterStorage struct {
	Name    string
	Options []SecretOption
}

// DropStorage is DROP STORAGE [IF EXISTS] Name [FORCE].
type DropStorage struct {
	Name     string
	IfExists bool
	Force    bool
}

// CheckStorage is STORAGE CHECK Name.
type CheckStorage struct{ Name string }

func (CreateStorage) statement() {}
func (AlterStorage) statement()  {}
func (DropStorage) statement()   {}
func (CheckStorage) statement()  {}

// storage reads what follows CREATE, ALTER or DROP STORAGE.
func (n *native) storage(word string) Statement {
	if word == "drop" {
		return n.finish(DropStorage{IfExists: n.ifExists(), Name: n.identifier(), Force: n.accept("force")})
	}
	n.secret = func(Token) bool { return true }
	if word == "create" {
		c := CreateStorage{IfNotExists: n.ifNotExists(), Name: n.identifier()}
		n.expect("with")
		c.Options = n.secretOptions(n.storageValue)
		return n.finish(c)
	}
	a := AlterStorage{Name: n.identifier()}
	if n.accept("set") {
		a.Options = n.secretOptions(n.storageValue)
	} else {
		n.expect("reset")
		a.Options = n.secretOptions(nil)
	}
	return n.finish(a)
}

// storageValue reads a text or a parameter.
func (n *native) storageValue() Secret { return *cmp.Or(n.password(), new(Secret)) }

// isStorageKey reports whether t names an option of a storage whose value is secret.
func isStorageKey(t Token) bool {
	return (t.Kind == TokenWord || t.Kind == TokenQuoted) && (t.Name() == "secret_access_key" || t.Name() == "access_key_id")
}
