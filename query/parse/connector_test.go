package parse

import (
	"strings"
	"testing"
)

func TestConnectorsShowNoSecrets(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{
		`CREATE SUBSCRIPTION s CONNECTION 'password=hidden' PUBLICATION p`,
		`ALTER SUBSCRIPTION s CONNECTION $x$password=hidden$x$`,
		`ALTER SUBSCRIPTION s CONNECTION host=h password=hidden`,
		`ALTER SUBSCRIPTION s CONNECTION 'password=hidden`,
		`CREATE MIRROR m WITH (brokers = 'b', password = hidden)`,
		`ALTER MIRROR m SET (password = "hidden")`,
		`ALTER WEBHOOK w SET (url 'https://h/hidden')`,
		`DO $$ BEGIN EXECUTE 'ALTER WEBHOOK w SET (secret = ''hidden'')'; END $$`,
	} {
		shown, _, _ := WithoutPasswords(sql)
		if _, err := Batch(sql); err != nil {
			shown = err.Error()
		}
		if strings.Contains(shown, "hidden") {
			t.Errorf("%s is shown as %s", sql, shown)
		}
	}
}
