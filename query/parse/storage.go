package parse

import "kalamlog.dev/kalam/internal/sql/datum"

// CreateStorage is CREATE STORAGE [IF NOT EXISTS] Name WITH (name = 'value', ...).
type CreateStorage struct {
	Name        string
	IfNotExists bool
	Options     []StorageOption
}

// AlterStorage is ALTER STORAGE Name SET (name = 'value', ...) or RESET (name, ...).
type AlterStorage struct {
	Name    string
	Options []StorageOption
}

// DropStorage is DROP STORAGE [IF EXISTS] Name [FORCE].
type DropStorage struct {
	Name     string
	IfExists bool
	Force    bool
}

// CheckStorage is STORAGE CHECK Name.
type CheckStorage struct{ Name string }

// StorageOption is an option of a storage. Its value is empty for RESET.
type StorageOption struct {
	Name  string
	Value Secret
}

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
		c.Options = n.storageOptions(true)
		return n.finish(c)
	}
	a, set := AlterStorage{Name: n.identifier()}, n.accept("set")
	if !set {
		n.expect("reset")
	}
	a.Options = n.storageOptions(set)
	return n.finish(a)
}

// storageOptions reads (name = 'value', ...), or (name, ...). A value may be a parameter.
func (n *native) storageOptions(values bool) (all []StorageOption) {
	n.list(func() {
		o := StorageOption{Name: n.identifier(), Value: Secret{value: datum.TextOf("")}}
		if values {
			n.expectSymbol("=")
			if value := n.password(); value != nil {
				o.Value = *value
			}
		}
		all = append(all, o)
	})
	return all
}

// isStorageKey reports whether t names an option of a storage whose value is secret.
func isStorageKey(t Token) bool {
	return (t.Kind == TokenWord || t.Kind == TokenQuoted) && (t.Name() == "secret_access_key" || t.Name() == "access_key_id")
}
