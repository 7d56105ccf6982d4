package pgsource

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/service/connector"
)

func TestConnectionOptionsDoNotVanish(t *testing.T) {
	for options, want := range map[string]string{
		"sslmode=require gssencmode=disable hostaddr=''":       "",
		"keepalives=1 client_encoding=UTF8 options='-c a.b=c'": "",
		"ssl_min_protocol_version=TLSv1.2":                     "",
		"ssl_min_protocol_version=TLSv1.3":                     "ssl_min_protocol_version is not supported",
		"gssencmode=require":                                   "use disable or prefer",
		"sslmod=require":                                       "did you mean sslmode?",
		"hostaddr=127.0.0.1":                                   "hostaddr is not supported",
		"sslcrl=revoked.pem":                                   "sslcrl is not supported",
		"password=my s3cret=1":                                 "an option that libpq does not know",
	} {
		c := new(connector.Connector)
		c.Object, c.Options = &catalog.Object{Name: "s"}, map[string]string{"connection": "host=localhost user=ann " + options, "publication": "p"}
		s, err := parseSettings(c)
		if err != nil {
			t.Fatalf("%s: a stored subscription does not run: %v", options, err)
		}
		if err := s.checkConnection(&connector.Change{Connector: c, Old: c}); err != nil {
			t.Errorf("%s: a statement that keeps the string fails: %v", options, err)
		}
		var got string
		if err := s.checkConnection(&connector.Change{Connector: c}); err != nil {
			got = fmt.Sprintln(connector.Describe(err))
		}
		if !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, "s3cret") {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
}
