package parse

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

func TestWithoutPasswords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sql, want string
		passwords []string
		params    []int
	}{
		{"CREATE USER ann PASSWORD 'x''y' LOGIN; ALTER USER bob PASSWORD /* the */ 'z'", "CREATE USER ann PASSWORD  LOGIN; ALTER USER bob PASSWORD /* the */ ", []string{"'x''y'", "'z'"}, nil},
		{"DO $$ PASSWORD 'x' $$; DO 'y'", "DO ; DO 'y'", []string{"$$ PASSWORD 'x' $$"}, nil},
		{"ALTER USER ann PASSWORD $2", "ALTER USER ann PASSWORD $2", nil, []int{2}},
		{"SELECT 'password', password = 'x' FROM t", "SELECT 'password', password = 'x' FROM t", nil, nil},
	} {
		if got, passwords, params := WithoutPasswords(c.sql); got != c.want || !slices.Equal(passwords, c.passwords) || !slices.Equal(params, c.params) {
			t.Errorf("%s is %s, %q, %v", c.sql, got, passwords, params)
		}
	}
}

// TestSecretsDoNotPrint formats a statement as a log would.
func TestSecretsDoNotPrint(t *testing.T) {
	t.Parallel()
	batch, err := Batch("CREATE USER ann PASSWORD 'xyzzy'")
	if err != nil {
		t.Fatal(err)
	}
	st, ok := batch[0].Statement.(CreateRole)
	if !ok || !HasSecret(st) || st.Options.Password.Reveal(nil).Str() != "xyzzy" {
		t.Fatalf("%T %v", batch[0].Statement, st)
	}
	for _, v := range []any{st.Options.Password, *st.Options.Password, st} {
		if text := fmt.Sprintf("%v %+v %#v %s", v, v, v, v); strings.Contains(text, "xyzzy") {
			t.Errorf("it prints %s", text)
		}
	}
	if st.Options.Password.Reveal([]datum.Value{datum.TextOf("x")}).Str() != "xyzzy" {
		t.Error("a parameter replaces a password that was written")
	}
}
