package config

import (
	"flag"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/settings.md anew")

const document = "../../docs/reference/settings.md"

// TestDocumentNamesEveryKey compares the list of settings at the end of the page with Template.
func TestDocumentNamesEveryKey(t *testing.T) {
	raw, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	have := string(raw)
	text, _, found := strings.Cut(have, "```toml\n# every key")
	if !found {
		t.Fatalf("%s has no list of settings", document)
	}
	want := text + "```toml\n# every key with its default\n" + Template() + "```\n"
	if *rewrite {
		if err := os.WriteFile(document, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if have != want {
		t.Errorf("%s is out of date: go test ./internal/config -rewrite", document)
	}
}

func TestTemplateHoldsTheDefaults(t *testing.T) {
	t.Parallel()
	text := regexp.MustCompile(`(?m)^# ([a-z_]+ = )`).ReplaceAllString(Template(), "$1")
	c, err := Load(Sources{File: write(t, text)})
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Cluster.Peers)+len(c.Server.CORSOrigins)+len(c.Server.TrustedProxies)+len(c.Storage.BudgetFrom) == 0 {
		c.Cluster.Peers, c.Server.CORSOrigins, c.Server.TrustedProxies, c.Storage.BudgetFrom = nil, nil, nil, nil
	}
	want := Default()
	want.Issuers = map[string]Issuer{exampleIssuer: DefaultIssuer()}
	if !reflect.DeepEqual(c.Values(), want.Values()) {
		t.Errorf("have %v\nwant %v", c.Values(), want.Values())
	}
	c.Issuers = nil
	if !reflect.DeepEqual(c, Default()) {
		t.Errorf("have %+v\nwant %+v", c, Default())
	}
	for _, k := range want.Keys() {
		if k.Doc == "" {
			t.Errorf("%s is not described", k.Name)
		}
	}
}
